package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// answer answers a question from a manager on the stream on which it arrived. ctx ends with that stream.
func (s *Session) answer(ctx context.Context, q *pb.Question) {
	a := &pb.Answer{Id: q.GetId()}
	if err := s.fillContained(ctx, a, q); err != nil {
		a.What = &pb.Answer_Error{Error: err.Error()}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		s.answers = append(s.answers, a)
		wake.Up(s.send)
	}
}

// fillContained is like fill, but returns a panic as an error if the question only reads.
func (s *Session) fillContained(ctx context.Context, a *pb.Answer, q *pb.Question) error {
	if changes := q.GetCallBack() != nil || q.GetKeepImage() != nil; changes {
		return s.fill(ctx, a, q)
	}
	return panics.Contain(s.cfg.Logger, "the answer to a manager", func() error { return s.fill(ctx, a, q) })
}

// fill sets the content of an answer. A new call to a single node needs no case here: see package relay.
func (s *Session) fill(ctx context.Context, a *pb.Answer, q *pb.Question) error {
	switch cfg := &s.cfg; {
	case q.GetDiff() && cfg.Diff != nil:
		r, err := cfg.Diff(ctx)
		a.What = &pb.Answer_Diff{Diff: wire.NodeDiffToProto(r)}
		return err
	case q.GetLogs().GetHealth() && cfg.HealthLog != nil:
		checks := cfg.HealthLog(model.TaskID(q.GetLogs().GetTask()))
		a.What = &pb.Answer_Logs{Logs: lastCheckOutput(checks)}
		return nil
	case q.GetLogs() != nil && cfg.Logs != nil:
		r, err := s.logs(ctx, q.GetLogs())
		a.What = &pb.Answer_Logs{Logs: r}
		return err
	case q.GetUsage() != nil && cfg.Usage != nil:
		r, err := cfg.Usage(ctx)
		a.What = &pb.Answer_Usage{Usage: r}
		return err
	case q.GetFloating() != nil && cfg.Floating != nil:
		r, err := s.answerFloating(ctx, q.GetFloating())
		a.What = &pb.Answer_Floating{Floating: r}
		return err
	case q.GetProbe() != nil && cfg.Probe != nil:
		r, err := cfg.Probe(ctx, q.GetProbe())
		a.What = &pb.Answer_Probe{Probe: r}
		return err
	case q.GetCheckup() != nil && cfg.Checkup != nil:
		r, err := cfg.Checkup(ctx, q.GetCheckup())
		a.What = &pb.Answer_Checkup{Checkup: r}
		return err
	case q.GetImages() != nil && cfg.Images != nil:
		r, err := cfg.Images(ctx, q.GetImages())
		a.What = &pb.Answer_Images{Images: r}
		return err
	case q.GetTrace() != nil && cfg.Trace != nil:
		r, err := cfg.Trace(ctx, q.GetTrace())
		a.What = &pb.Answer_Trace{Trace: r}
		return err
	case q.GetFlows() != nil && cfg.Flows != nil:
		r, err := cfg.Flows(ctx, q.GetFlows())
		a.What = &pb.Answer_Flows{Flows: r}
		return err
	case q.GetCapture() != nil && cfg.Capture != nil:
		r, err := cfg.Capture(ctx, q.GetCapture())
		a.What = &pb.Answer_Capture{Capture: r}
		return err
	case q.GetCallBack() != nil && cfg.CallBack != nil:
		return cfg.CallBack(ctx, q.GetCallBack())
	case q.GetKeepImage() != nil && cfg.KeepImage != nil:
		return cfg.KeepImage(q.GetKeepImage())
	case q.GetDrift() != nil && cfg.Drift != nil:
		a.What = &pb.Answer_Drift{Drift: cfg.Drift(ctx, q.GetDrift())}
	case uint16(q.GetTunnelPort()) != 0 && cfg.TunnelPortHolder != nil:
		a.What = &pb.Answer_PortHolder{PortHolder: cfg.TunnelPortHolder(uint16(q.GetTunnelPort()))}
	case q.GetPaths() != nil && cfg.Binds != nil:
		a.What = &pb.Answer_Paths{Paths: cfg.Binds.Find(q.GetPaths())}
	case q.GetBinds() != nil && cfg.Binds != nil:
		reports := cfg.Binds.Refresh(q.GetBinds().GetPaths())
		a.What = &pb.Answer_Binds{Binds: &pb.BindReports{Reports: wire.BindReportsToProto(reports)}}
	case q.GetVolumeSizes() != nil && cfg.VolumeSizes != nil:
		sizes := cfg.VolumeSizes(ctx, q.GetVolumeSizes().GetNames())
		a.What = &pb.Answer_VolumeSizes{VolumeSizes: &pb.VolumeSizes{Sizes: sizes}}
	case q.GetDockerVolumes() != nil:
		found := &pb.DockerVolumes{}
		if cfg.DockerVolumes != nil {
			found.Dirs = cfg.DockerVolumes(ctx, q.GetDockerVolumes().GetNames())
		}
		a.What = &pb.Answer_DockerVolumes{DockerVolumes: found}
	default:
		return errors.New("its daemon does not know the question: does it run the same version?")
	}
	return nil
}

func (s *Session) answerFloating(ctx context.Context, m *pb.FloatingSpec) (*pb.FloatingAnswer, error) {
	spec, err := wire.FloatingSpecFromProto(m)
	if err = cmp.Or(err, spec.Validate()); err != nil {
		return nil, err
	}
	return s.cfg.Floating(ctx, spec)
}

const (
	// maxLogs is the maximum size of the output in an answer, in octets.
	maxLogs = 256 << 10
	// minLogs is the least size that a question may ask for. The longest line fits into it.
	minLogs = 16 << 10
	// lineOverhead is about the size of a line without its text.
	lineOverhead = 32
)

var errFull = errors.New("the answer is full")

// logs returns the next part of a task's output.
func (s *Session) logs(ctx context.Context, q *pb.LogsQuestion) (*pb.LogsAnswer, error) {
	a := &pb.LogsAnswer{Since: q.GetSince(), Skip: q.GetSkip()}
	query := executor.LogQuery{Tail: int(q.GetTail())}
	if q.GetSince() != nil {
		query.Since = q.GetSince().AsTime()
	}
	if q.GetUntil() != nil {
		query.Until = q.GetUntil().AsTime()
	}
	limit := int(min(max(cmp.Or(q.GetMaxSize(), maxLogs), minLogs), maxLogs))
	skip, size := q.GetSkip(), 0
	err := s.cfg.Logs(ctx, model.TaskID(q.GetTask()), query, func(l executor.Line) error {
		if skip > 0 && l.At.Equal(query.Since) {
			skip--
			return nil
		}
		size += len(l.Data) + lineOverhead
		if size > limit {
			a.More = true
			return errFull
		}
		at := timestamppb.New(l.At)
		a.Lines = append(a.Lines, &pb.LogChunk{Data: bytes.Clone(l.Data), Stderr: l.Stderr, At: at})
		if a.Since == nil || !l.At.Equal(a.Since.AsTime()) {
			a.Since, a.Skip = at, 0
		}
		a.Skip++
		return nil
	})
	if errors.Is(err, errFull) || errors.Is(err, executor.ErrUnknownTask) {
		err = nil
	}
	return a, err
}

func lastCheckOutput(checks []executor.ProbeResult) *pb.LogsAnswer {
	a := &pb.LogsAnswer{}
	if len(checks) == 0 {
		return a
	}
	for line := range bytes.Lines(checks[len(checks)-1].Output) {
		a.Lines = append(a.Lines, &pb.LogChunk{Data: line})
	}
	return a
}
