package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Examine returns the findings of the managers.
func (c Client) Examine(ctx context.Context, req *pb.ExamineRequest) ([]*pb.Finding, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	r, err := pb.NewDiagnosisClient(conn).Examine(ctx, req)
	return r.GetFindings(), err
}

// Faults returns the faults of a service's tasks, as `swarmnet doctor` has them. They only add to other output, so the
// result is empty if the managers cannot tell, as older ones cannot.
func (c Client) Faults(ctx context.Context, service string) []*pb.Finding {
	all, _ := c.Examine(ctx, &pb.ExamineRequest{Object: service, OnlyTasks: true})
	return slices.DeleteFunc(all, func(f *pb.Finding) bool {
		return f.GetVerdict() != string(doctor.Wrong) || f.GetKind() != "service"
	})
}

// Found returns the observation of a finding, with the output of its task.
func Found(f *pb.Finding) string {
	if f.GetOutput() == "" {
		return f.GetFound()
	}
	if f.GetCheck() == "output" {
		return fmt.Sprintf("%s: %q", f.GetFound(), f.GetOutput())
	}
	return fmt.Sprintf("%s; its last output: %q", f.GetFound(), f.GetOutput())
}

// FaultLine returns a finding with its cure in one line.
func FaultLine(f *pb.Finding) string { return Found(f) + "; fix: " + f.GetCure() }

// unserved returns a line for each fault that keeps the running tasks of a service from answering on its ports, and one
// for each firewall that closes these.
func (c Client) unserved(ctx context.Context, s model.Service) (faults, closed []string) {
	if len(s.Ports) == 0 {
		return nil, nil
	}
	all, _ := c.Examine(ctx, &pb.ExamineRequest{Object: string(s.ID), OnlyTasks: true}) // they only add to other output
	for _, f := range all {
		switch {
		case f.GetCheck() == "listen" && f.GetVerdict() == string(doctor.Wrong):
			faults = append(faults, FaultLine(f))
		case f.GetCheck() == doctor.ClosedPortCheck:
			closed = append(closed, f.GetFound()+"; "+f.GetCure())
		}
	}
	return faults, closed
}

// adviser shows the faults of a service while a command waits for it, each once.
type adviser struct {
	c    Client
	w    Waiting
	told map[string]bool // troubles and cures
}

// step asks for the faults if the service has a new trouble.
func (a adviser) step(ctx context.Context, state convergence) {
	trouble := state.trouble()
	if state.Status.Desired == 0 && len(state.Status.Problems) > 0 {
		trouble = state.Status.Problems[0].Reason
	}
	if trouble != "" && !a.told[trouble] {
		a.told[trouble] = true
		a.tell(ctx, state.ID)
	}
}

func (a adviser) tell(ctx context.Context, id model.ServiceID) {
	show := a.w.Show
	if a.w.Live {
		show = a.w.End
	}
	for _, f := range a.c.Faults(ctx, string(id)) {
		if !a.told[f.GetCure()] {
			a.told[f.GetCure()] = true
			show(FaultLine(f))
		}
	}
}
