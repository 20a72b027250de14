package dockerapi

import (
	"io"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// output writes the chosen streams of a process. Those of a terminal have no frames.
type output struct {
	w                   io.Writer
	tty, stdout, stderr bool
}

func (o output) contentType(minor int) string {
	if o.tty || minor < 42 {
		return rawStream
	}
	return framedStream
}

func (o output) write(stderr bool, data []byte) error {
	kind, wanted := frameStdout, o.stdout
	if stderr {
		kind, wanted = frameStderr, o.stderr
	}
	if !wanted || len(data) == 0 {
		return nil
	}
	if !o.tty {
		data = frame(kind, data)
	}
	_, err := o.w.Write(data)
	return err
}

func (c *call) outputOf(b box) output {
	return output{tty: b.Spec.Task.TTY, stdout: c.flag("stdout"), stderr: c.flag("stderr")}
}

func (c *call) containerLogs(api nodeAPI, b box) error {
	var query pb.ServiceLogsRequest
	if err := c.logQuery(&query); err != nil {
		return err
	}
	req := &pb.LogsRequest{
		Task: string(b.ID), Follow: query.Follow, Tail: query.Tail, Since: query.Since, Until: query.Until,
	}
	logs, err := accepted(api.Logs(c.ctx, req))
	if err != nil {
		return err
	}
	out := c.outputOf(b)
	w, flush := c.logStream(out.contentType(c.minor), req.Follow)
	defer flush()
	out.w = w
	return out.copyLogs(logs, c.flag("timestamps"), c.flag("details"))
}

func (o output) copyLogs(logs pb.Local_LogsClient, times, details bool) error {
	for {
		m, err := logs.Recv()
		if err == io.EOF || ops.IsNotFound(err) { // a reboot leaves no log
			return nil
		} else if err != nil {
			return err
		}
		var line []byte
		if times {
			line = m.GetAt().AsTime().AppendFormat(nil, "2006-01-02T15:04:05.000000000Z ")
		}
		if details { // a container has none
			line = append(line, ' ')
		}
		if err := o.write(m.GetStderr(), append(line, m.GetData()...)); err != nil {
			return err
		}
	}
}
