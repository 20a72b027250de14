package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/hostpath"
	"github.com/swarmnet/swarmnet/internal/wake"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// answer answers a question from a manager on the stream on which it arrived. ctx ends with that stream.
func (s *Session) answer(ctx context.Context, q *pb.Question) {
	a := &pb.Answer{Id: q.GetId()}
	err := errors.New("its daemon does not know the question: does it run the same version?")
	if q.GetDiff() && s.cfg.Diff != nil {
		d, derr := s.cfg.Diff(ctx)
		a.What, err = &pb.Answer_Diff{Diff: wire.NodeDiffToProto(d)}, derr
	}
	if q.GetLogs() != nil && s.cfg.Logs != nil {
		var l *pb.LogsAnswer
		l, err = s.logs(ctx, q.GetLogs())
		a.What = &pb.Answer_Logs{Logs: l}
	}
	if q.GetProbe() != nil && s.cfg.Probe != nil {
		p, perr := s.cfg.Probe(ctx, q.GetProbe())
		a.What, err = &pb.Answer_Probe{Probe: p}, perr
	}
	if q.GetCheckup() != nil && s.cfg.Checkup != nil {
		c, cerr := s.cfg.Checkup(ctx, q.GetCheckup())
		a.What, err = &pb.Answer_Checkup{Checkup: c}, cerr
	}
	if q.GetUsage() != nil && s.cfg.Usage != nil {
		var u *pb.NodeUsage
		u, err = s.cfg.Usage(ctx)
		a.What = &pb.Answer_Usage{Usage: u}
	}
	if q.GetCallBack() != nil && s.cfg.CallBack != nil {
		err = s.cfg.CallBack(ctx, q.GetCallBack())
	}
	if q.GetImages() != nil && s.cfg.Images != nil {
		c, cerr := s.cfg.Images(ctx, q.GetImages())
		a.What, err = &pb.Answer_Images{Images: c}, cerr
	}
	if q.GetKeepImage() != nil && s.cfg.KeepImage != nil {
		err = s.cfg.KeepImage(q.GetKeepImage())
	}
	if q.GetTrace() != nil && s.cfg.Trace != nil {
		r, terr := s.cfg.Trace(ctx, q.GetTrace())
		a.What, err = &pb.Answer_Trace{Trace: r}, terr
	}
	if q.GetDrift() != nil && s.cfg.Drift != nil {
		a.What, err = &pb.Answer_Drift{Drift: s.cfg.Drift(ctx, q.GetDrift())}, nil
	}
	if port := uint16(q.GetTunnelPort()); port != 0 && s.cfg.TunnelPortHolder != nil {
		a.What, err = &pb.Answer_PortHolder{PortHolder: s.cfg.TunnelPortHolder(port)}, nil
	}
	if q.GetFloating() != nil && s.cfg.Floating != nil {
		var f *pb.FloatingAnswer
		f, err = s.answerFloating(ctx, q.GetFloating())
		a.What = &pb.Answer_Floating{Floating: f}
	}
	if q.GetFlows() != nil && s.cfg.Flows != nil {
		f, ferr := s.cfg.Flows(ctx, q.GetFlows())
		a.What, err = &pb.Answer_Flows{Flows: f}, ferr
	}
	if q.GetCapture() != nil && s.cfg.Capture != nil {
		c, cerr := s.cfg.Capture(ctx, q.GetCapture())
		a.What, err = &pb.Answer_Capture{Capture: c}, cerr
	}
	if q.GetPaths() != nil {
		a.What, err = &pb.Answer_Paths{Paths: hostpath.Find(q.GetPaths(), s.cfg.VolumeDir)}, nil
	}
	if q.GetVolumeSizes() != nil && s.cfg.VolumeSizes != nil {
		sizes := &pb.VolumeSizes{Sizes: s.cfg.VolumeSizes(ctx, q.GetVolumeSizes().GetNames())}
		a.What, err = &pb.Answer_VolumeSizes{VolumeSizes: sizes}, nil
	}
	if err != nil {
		a.What = &pb.Answer_Error{Error: err.Error()}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		s.answers = append(s.answers, a)
		wake.Up(s.send)
	}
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
	limit := int(min(max(cmp.Or(q.GetMaxSize(), maxLogs), minLogs), maxLogs))
	skip, size := q.GetSkip(), 0
	err := s.cfg.Logs(ctx, swarmnet.TaskID(q.GetTask()), query, func(l executor.Line) error {
		if skip > 0 && l.At.Equal(query.Since) {
			skip--
			return nil
		}
		if size += len(l.Data) + lineOverhead; size > limit {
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
