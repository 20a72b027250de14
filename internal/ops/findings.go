package ops

import (
	"context"
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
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
	return fmt.Sprintf("%s; its last output: %q", f.GetFound(), f.GetOutput())
}

// FaultLine returns a finding with its cure in one line.
func FaultLine(f *pb.Finding) string { return Found(f) + "; cure: " + f.GetCure() }
