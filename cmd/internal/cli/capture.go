package cli

import (
	"context"
	"fmt"
	"io"
	"math"
	"net/netip"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/doctor/capture"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// captureGrace is how long a capture goes on after an interrupt, because its last packets are still on their way.
const captureGrace = 7 * capture.Period

func (a *app) captureCmd() *cobra.Command {
	var (
		req          = &pb.CaptureRequest{Filter: &pb.CaptureFilter{}}
		output, size string
		duration     time.Duration
		ports        []uint
	)
	cmd := &cobra.Command{
		Use: "capture SERVICE|TASK|CONTAINER", Short: "Capture the packets of a service, task or container",
		Long: `Capture the packets of a service, a task or a container from all its nodes, as one pcapng file for
Wireshark, tshark or tcpdump. Each task is an interface in it. Tasks that start meanwhile are added.
The capture ends at the first limit, or with Ctrl-C. Docker has no such command.

It needs the operator role. A worker captures only its own tasks and containers.`,
		Example: `  swarmnet capture --duration 1s -o web.pcapng web
  swarmnet capture --duration 1s --port 53 web.1 > dns.pcapng`,
		Args: exactly("SERVICE|TASK|CONTAINER"),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			req.Target, req.Duration = args[0], durationpb.New(duration)
			for _, p := range ports {
				req.Filter.Ports = append(req.Filter.Ports, uint32(min(p, math.MaxUint32)))
			}
			if req.MaxSize, err = parse.Bytes(size); err != nil {
				return usagef("--max-size %q: %w", size, err)
			}
			if err := capture.Validate(req); err != nil {
				return usageError{err}
			}
			if _, err := netip.ParseAddr(a.host); err == nil && a.certPath == "" {
				return usagef("--host names the daemon to connect to: select packets with --address %s", a.host)
			}
			if output == "-" && isTerminal(a.stdout) {
				return usagef("a capture is not text: give -o FILE, or pipe it to `tshark -r -` or `tcpdump -nr -`")
			}
			return a.capture(cmd.Context(), req, output)
		},
	}
	f := cmd.Flags()
	f.StringVarP(&output, "output", "o", "-", "file to write, or - for standard output")
	f.DurationVar(&duration, "duration", 10*time.Minute, "stop after this duration; 0: no limit")
	f.Uint64VarP(&req.Count, "count", "c", 0, "stop after this many packets")
	f.StringVar(&size, "max-size", "100m", "stop before the file exceeds this size; 0: no limit")
	f.UintSliceVarP(&ports, "port", "p", nil, "only packets from or to these `ports`, as the task sees them")
	f.Lookup("port").DefValue = ""
	f.StringSliceVar(&req.Filter.Addresses, "address", nil, "only packets from or to these IP addresses or subnets")
	f.Uint32VarP(&req.Filter.SnapLength, "snap-length", "s", 0, "maximum number of bytes to keep per packet")
	a.mustCompleteFlag(cmd, "output", completeCommand)
	cmd.ValidArgsFunction = func(c *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		services, _ := a.complete(1, serviceNames)(c, args, prefix)
		sandboxes, directive := a.completeSandboxes(1, running)(c, args, prefix)
		return append(services, sandboxes...), directive
	}
	return cmd
}

// capture runs a capture until its end, or until shortly after an interrupt.
func (a *app) capture(interrupt context.Context, req *pb.CaptureRequest, output string) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(interrupt))
	defer cancel()
	defer context.AfterFunc(interrupt, func() { time.AfterFunc(captureGrace, cancel) })()
	stream, err := a.beginCapture(ctx, req)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() { done <- a.saveCapture(ctx, stream, req, output) }() // a pipe may block for ever
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return err
	case <-time.After(3 * time.Second):
		return fmt.Errorf("interrupted while nobody read the output: the capture of %s is cut off", req.GetTarget())
	}
}

// captureStream is a capture that has begun.
type captureStream struct {
	first *pb.CaptureChunk
	rest  pb.Diagnosis_CaptureClient
}

// beginCapture asks the managers. If they cannot help, it asks the daemon for a sandbox of its own.
func (a *app) beginCapture(ctx context.Context, req *pb.CaptureRequest) (captureStream, error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return captureStream{}, err
	}
	begin := func(rest pb.Diagnosis_CaptureClient, err error) (captureStream, error) {
		if err != nil {
			return captureStream{}, err
		}
		first, err := rest.Recv()
		return captureStream{first, rest}, err
	}
	s, err := begin(pb.NewDiagnosisClient(conn).Capture(ctx, req))
	if err != nil && status.Code(err) != codes.PermissionDenied && strings.HasPrefix(a.host, "unix://") {
		s, ownErr := begin(pb.NewLocalClient(conn).Capture(ctx, req))
		if ownErr == nil || status.Code(ownErr) == codes.FailedPrecondition {
			return s, ownErr
		}
		info, _ := pb.NewLocalClient(conn).Info(ctx, &pb.InfoRequest{})
		if status.Code(ownErr) == codes.NotFound && info.GetRole() != pb.Role_ROLE_MANAGER {
			return s, fmt.Errorf("%s: capture services, and tasks of other nodes, on a manager", explain(ownErr))
		}
	}
	return s, err
}

// saveCapture opens the output only now, so that a refused capture overwrites no file.
func (a *app) saveCapture(ctx context.Context, s captureStream, req *pb.CaptureRequest, output string) error {
	if output == "-" {
		return a.copyCapture(ctx, a.stdout, s, req)
	}
	return writeInPlace(output, func(w io.Writer) error { return a.copyCapture(ctx, w, s, req) })
}

func (a *app) copyCapture(ctx context.Context, w io.Writer, s captureStream, req *pb.CaptureRequest) error {
	line := progress{w: a.stderr, live: isTerminal(a.stderr) && w != a.stdout} // a reader may print there, too
	c, size := s.first, 0
	line.end(fmt.Sprintf("Capturing %s: %s. Ctrl-C stops it.", req.GetTarget(), sandboxCount(c)))
	for {
		for _, gap := range c.GetGaps() {
			line.end("warning: " + gap)
		}
		if readerGone(w) {
			return nil
		}
		if _, err := w.Write(c.GetData()); err != nil {
			return err
		}
		size += len(c.GetData())
		total := fmt.Sprintf("Packets of %s: %d written (%s), %d dropped",
			sandboxCount(c), c.GetPackets(), units.BytesSize(float64(size)), c.GetDropped())
		if line.live {
			line.show(total)
		}
		next, err := s.rest.Recv()
		if err == nil {
			c = next
			continue
		}
		line.end(total + map[string]string{
			capture.EndDuration: "; --duration is over", capture.EndCount: "; --count is reached",
			capture.EndSize: "; --max-size is reached", capture.EndGone: "; " + req.GetTarget() + " has ended",
		}[c.GetEnd()])
		if c.GetDropped() > 0 {
			a.note("packets came faster than they were read: narrow the capture with --port, --address or " +
				"--snap-length")
		}
		if c.GetEnd() != "" || ctx.Err() != nil {
			return nil
		}
		return err
	}
}

func sandboxCount(c *pb.CaptureChunk) string {
	if c.GetSandboxes() == 1 {
		return "1 container"
	}
	return fmt.Sprint(c.GetSandboxes(), " containers")
}
