package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// rotateRoot is `cluster ca --rotate`. Its progress goes to standard error, because the output is the certificate.
func (a *app) rotateRoot(ctx context.Context, root rootFlags, w waitFlags) (rootStatus, error) {
	endStage, err := a.beginRotation(ctx, root)
	if err != nil {
		return rootStatus{}, err
	}
	out := a.stderr
	if w.quiet {
		out = io.Discard
	}
	p := progress{w: out, live: isTerminal(out)}
	s, err := a.awaitRoot(ctx, &p, func(s rootStatus) bool {
		return w.detach || s.Rotations >= endStage/2 && len(s.Awaited) == 0
	})
	if p.live && p.last != "" {
		p.end(p.last)
	}
	const goesOn = "the rotation continues, and `swarmnet cluster ca --pretty` shows it"
	switch {
	case ctx.Err() != nil:
		return s, exitError{errors.New("interrupted: " + goesOn), 130}
	case err != nil:
		return s, fmt.Errorf("%s: %s", explain(err), goesOn)
	}
	fmt.Fprintln(out, "The join tokens were replaced. Make new admin certificates and a new backup.")
	if !strings.HasPrefix(a.host, "unix://") {
		fmt.Fprintf(out, "Your own certificate in %s has the new root already.\n", printable(a.certPath))
	}
	return s, nil
}

// beginRotation returns the stage at which the new rotation ends. It replaces the user's admin certificate, if the
// command uses one.
func (a *app) beginRotation(ctx context.Context, root rootFlags) (endStage uint32, err error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return 0, err
	}
	remote := !strings.HasPrefix(a.host, "unix://")
	if remote {
		probe, err := os.MkdirTemp(a.certPath, ".new")
		if err != nil {
			return 0, fmt.Errorf("a rotation replaces your admin certificate, so --cert-path must be writable: %w", err)
		}
		defer os.Remove(probe)
	}
	r, err := pb.NewCAClient(conn).RotateRoot(ctx, &pb.RotateRootRequest{CaCert: root.cert, CaKey: root.key})
	if err != nil || !remote {
		return r.GetEndStage(), err
	}
	files := map[string][]byte{"cert.pem": r.GetAdminCert(), "ca.pem": r.GetRoot()}
	if err := writeFiles(a.certPath, files); err != nil {
		return 0, fmt.Errorf("the rotation has begun, but your admin certificate cannot be replaced (%w): "+
			"make a new one on a manager", err)
	}
	a.conn = nil // the next request uses the new certificate
	return r.GetEndStage(), conn.Close()
}

// awaitRoot shows the progress of a rotation until done returns true. It outlasts an election or a manager's restart.
func (a *app) awaitRoot(ctx context.Context, p *progress, done func(rootStatus) bool) (rootStatus, error) {
	var stall ops.Stall
	answered := time.Now()
	for pause := pollPeriod; ; pause = min(pause+pause/4, time.Second) {
		s, err := a.rootStatus(ctx)
		if err == nil {
			answered = time.Now()
			p.show(s.progress())
			if done(s) {
				return s, nil
			}
			if stall.Observe(s.progress(), answered) > a.ops().Limit() {
				return s, errors.New(a.ops().NoProgress() + ": " + s.progress())
			}
		} else if status.Code(err) != codes.Unavailable || time.Since(answered) > leastPatience {
			return s, err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return s, ctx.Err()
		}
	}
}

func (s rootStatus) progress() string {
	text := fmt.Sprintf("%d of %d nodes", s.Nodes-len(s.Awaited)-len(s.Absent), s.Nodes)
	switch {
	case s.Rotating:
		text = "step 1 of 2: " + text + " have the new root"
	case len(s.Awaited) > 0:
		text = "step 2 of 2: " + text + " refuse the old root"
	default:
		text += " have the current root"
	}
	some := func(names []string) string {
		if len(names) > 3 {
			return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
		}
		return strings.Join(names, ", ")
	}
	if len(s.Awaited) > 0 {
		return text + ", waiting for " + some(s.Awaited)
	}
	if len(s.Absent) > 0 {
		return text + "; " + some(s.Absent) + " will get it on return"
	}
	return text
}
