package cli

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) serviceLogsCmd() *cobra.Command {
	var (
		f     logFlags
		style logStyle
	)
	cmd := &cobra.Command{Use: "logs SERVICE|TASK", Short: "Show the logs of a service or task", Args: exactly("SERVICE|TASK"), ValidArgsFunction: a.complete(1, serviceNames), RunE: func(cmd *cobra.Command, args []string) error {
		if f.tail == "0" {
			f.tail = "all"
		}
		part, err := f.request(a.now())
		if err != nil {
			return err
		}
		req := pb.ServiceLogsRequest{Follow: part.Follow, Tail: part.Tail, Since: part.Since, Until: part.Until}
		if req.Service, req.Task, err = a.serviceOrTask(cmd.Context(), args[0]); err != nil {
			return err
		}
		return a.clusterLogs(cmd.Context(), &req, style)
	}}
	fl := cmd.Flags()
	fl.BoolVarP(&f.follow, "follow", "f", false, "follow the logs until interrupted")
	fl.StringVarP(&f.tail, "tail", "n", "all", "number of lines to show of each task, from the end; 0: all")
	fl.BoolVar(&style.raw, "raw", false, "do not prefix lines with the task and node")
	fl.BoolVar(&style.noTrunc, "no-trunc", false, "show the whole name of each task, with its id")
	fl.BoolVarP(&style.timestamps, "timestamps", "t", false, "show the time of each line")
	f.addTimeRange(a, cmd)
	return cmd
}

// logStyle has the flags for the beginning of each line.
type logStyle struct{ timestamps, raw, noTrunc bool }

// serviceOrTask returns the id of the service that ref names. If ref names a task, it returns the ids of both.
func (a *app) serviceOrTask(ctx context.Context, ref string) (service, task string, err error) {
	s, err := a.ops().Service(ctx, ref)
	if !ops.IsNotFound(err) {
		return string(s.ID), "", err
	}
	t, err := a.ops().Task(ctx, ref)
	if ops.IsNotFound(err) || err == nil && t.In() == "" {
		err = fmt.Errorf("service or task %s does not exist: `swarmnet service ls` lists the services", ref)
	}
	return string(t.In()), string(t.ID), err
}

// clusterLogs shows the output of a service's tasks on all nodes.
func (a *app) clusterLogs(ctx context.Context, req *pb.ServiceLogsRequest, style logStyle) error {
	control, err := a.control(ctx)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	tasks := map[string]*taskOutput{}
	defer func() {
		for _, t := range tasks {
			t.flush()
		}
	}()
	err = (&client.Client{ControlClient: control}).Logs(ctx, req, func(l *pb.ServiceLogLine) error {
		if l.GetError() != "" {
			fmt.Fprintf(a.stderr, "The output of node %s is missing: %s\n", printable(l.GetNodeName()), printable(l.GetError()))
			return nil
		}
		t := tasks[l.GetTask()]
		if t == nil {
			name := strings.TrimSuffix(l.GetTaskName(), "."+l.GetTask())
			if service, global := strings.CutSuffix(name, "."+l.GetNode()); global {
				name = service + "." + model.ShortID(l.GetNode())
			}
			t = a.newTaskOutput(name, l.GetTaskName(), l.GetNodeName(), style, &mu)
			tasks[l.GetTask()] = t
		}
		return t.sink(&pb.LogChunk{Data: l.GetData(), Stderr: l.GetStderr(), At: l.GetAt()})
	})
	if ctx.Err() != nil { // an interrupt is the normal end
		return nil
	}
	return err
}

// taskOutput shows the output of one task.
type taskOutput struct {
	stdout, stderr *prefixer
	sink           func(*pb.LogChunk) error
}

func (a *app) newTaskOutput(task, wholeName, node string, style logStyle, mu *sync.Mutex) *taskOutput {
	if style.noTrunc {
		task = wholeName
	}
	prefix := printable(task+"@"+node) + " | "
	if style.raw {
		prefix = ""
	}
	t := &taskOutput{stdout: &prefixer{w: a.stdout, mu: mu, prefix: prefix}, stderr: &prefixer{w: a.stderr, mu: mu, prefix: prefix}}
	t.sink = plainLines(t.stdout, t.stderr)
	if style.timestamps {
		t.sink = stamped(t.sink)
	}
	return t
}

func (t *taskOutput) flush() {
	t.stdout.flush()
	t.stderr.flush()
}

// prefixer writes whole lines with a prefix, so that several tasks can share a terminal.
type prefixer struct {
	w      io.Writer
	mu     *sync.Mutex
	prefix string
	rest   []byte
}

func (p *prefixer) Write(b []byte) (int, error) {
	p.rest = append(p.rest, b...)
	for {
		i := bytes.IndexByte(p.rest, '\n')
		if i < 0 {
			return len(b), nil
		}
		p.line(p.rest[:i])
		p.rest = p.rest[i+1:]
	}
}

func (p *prefixer) flush() {
	if len(p.rest) > 0 {
		p.line(p.rest)
	}
}

func (p *prefixer) line(b []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.w, "%s%s\n", p.prefix, b)
}
