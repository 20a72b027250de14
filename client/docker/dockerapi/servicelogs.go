package dockerapi

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) serviceLogs() error {
	s, err := c.service(c.ref())
	if err != nil {
		return err
	}
	return c.clusterLogs(&pb.ServiceLogsRequest{Service: string(s.ID)}, s.Spec.Task.TTY)
}

func (c *call) taskLogs() error {
	t, err := c.task(c.ref())
	if err != nil {
		return err
	}
	return c.clusterLogs(&pb.ServiceLogsRequest{Service: string(t.In()), Task: string(t.ID)}, t.Spec.TTY)
}

// logQuery completes a request from the query.
func (c *call) logQuery(req *pb.ServiceLogsRequest) error {
	if !c.flag("stdout") && !c.flag("stderr") {
		return invalid("choose at least one of stdout and stderr")
	}
	until, err := c.moment("until")
	if err != nil {
		return err
	}
	if !until.IsZero() {
		req.Until = timestamppb.New(until)
	}
	since, err := c.moment("since")
	req.Follow = c.flag("follow")
	if !since.IsZero() {
		req.Since = timestamppb.New(since)
	}
	if tail := cmp.Or(c.query("tail"), "all"); tail != "all" {
		n, err := strconv.ParseInt(tail, 10, 32)
		if err != nil {
			return invalid("tail=%s is not possible: expected all or a number", tail)
		}
		req.Tail = uint32(max(n, 0))
		if n == 0 { // in the request, 0 means all
			req.Since = timestamppb.Now()
		}
	}
	return err
}

// accepted waits until the server has accepted a stream, or else returns its error.
func accepted[M any](s grpc.ServerStreamingClient[M], err error) (grpc.ServerStreamingClient[M], error) {
	if err != nil {
		return nil, err
	}
	if header, _ := s.Header(); header == nil {
		if _, err := s.Recv(); !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	return s, nil
}

func (c *call) clusterLogs(req *pb.ServiceLogsRequest, tty bool) error {
	control, err := c.control()
	if err != nil {
		return err
	}
	if err := c.logQuery(req); err != nil {
		return err
	}
	lines, err := accepted(control.ServiceLogs(c.ctx, req))
	if err != nil {
		return err
	}
	contentType, wrap := framedStream, frame
	if tty {
		contentType, wrap = rawStream, func(_ byte, data []byte) []byte { return data }
	}
	w, flush := c.logStream(contentType, req.GetFollow())
	defer flush()
	missing := map[string]bool{}
	wanted := map[byte]bool{frameStdout: c.flag("stdout"), frameStderr: c.flag("stderr")}
	timestamps, details := c.flag("timestamps"), c.flag("details")
	for {
		l, err := lines.Recv()
		if errors.Is(err, io.EOF) && len(missing) > 0 && !req.GetFollow() {
			why := strings.Join(slices.Sorted(maps.Keys(missing)), "; ")
			_, err = w.Write(wrap(frameError, []byte("the output is incomplete: "+why+"\n")))
			return err
		} else if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		kind := frameStdout
		if l.GetStderr() {
			kind = frameStderr
		}
		if l.GetError() != "" {
			missing[l.GetNodeName()+": "+l.GetError()] = true
		}
		if l.GetError() != "" || !wanted[kind] {
			continue
		}
		var line []byte
		if timestamps {
			line = l.GetAt().AsTime().AppendFormat(line, "2006-01-02T15:04:05.000000000Z ")
		}
		if details {
			line = fmt.Appendf(line, "com.docker.swarm.node.id=%s,com.docker.swarm.service.id=%s,"+
				"com.docker.swarm.task.id=%s ", l.GetNode(), req.GetService(), l.GetTask())
		}
		if _, err := w.Write(wrap(kind, append(line, l.GetData()...))); err != nil {
			return err
		}
	}
}
