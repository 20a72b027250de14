package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/proto/wire"
)

// oldAnswers says whether a command accepts old answers, and how old the oldest one was. Commands that only show something do: without
// a quorum the managers still know much.
type oldAnswers struct {
	accept bool
	mu     sync.Mutex
	asOf   time.Time // zero: all answers were new
	told   bool      // the output has asOf
}

// acceptOld lets a command accept old answers if it only shows something.
func (a *app) acceptOld(cmd *cobra.Command) {
	switch cmd.Name() {
	case "ls", "ps", "inspect":
	default:
		return
	}
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		a.old.accept = true
		return run(cmd, args)
	}
}

// intercept is a grpc.UnaryClientInterceptor.
func (o *oldAnswers) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	if !o.accept {
		return invoke(ctx, method, req, reply, cc, opts...)
	}
	var header metadata.MD
	err := invoke(wire.AcceptOld(ctx), method, req, reply, cc, append(opts, grpc.Header(&header))...)
	if t, old := wire.OldAsOf(header); old {
		o.mu.Lock()
		defer o.mu.Unlock()
		if o.asOf.IsZero() || t.Before(o.asOf) {
			o.asOf = t
		}
	}
	return err
}

// since returns how old the answers were for output that shows it; false if they were new.
func (o *oldAnswers) since() (time.Time, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.told = true
	return o.asOf, !o.asOf.IsZero()
}

// warn says how old the answers were, if the output did not.
func (o *oldAnswers) warn(w io.Writer, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.told || o.asOf.IsZero() {
		return
	}
	fmt.Fprintf(w, "Warning: this manager has no quorum: this is what it knew %s, at %s\n", ago(o.asOf, now), o.asOf.Local().Format(time.DateTime))
}

// withAsOf adds the field AsOf to a JSON object.
func withAsOf(v any, t time.Time) (json.RawMessage, error) {
	b, err := json.Marshal(v)
	if err != nil || len(b) < 2 || b[len(b)-1] != '}' {
		return b, err
	}
	sep := ","
	if len(b) == 2 {
		sep = ""
	}
	return fmt.Appendf(b[:len(b)-1], "%s\"AsOf\":%q}", sep, t.UTC().Format(time.RFC3339)), nil
}
