package daemon

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/agent/executor/process"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (s *localServer) FindProgram(_ context.Context, req *pb.FindProgramRequest) (*pb.FindProgramResponse, error) {
	task, err := wire.TaskSpecFromProto(req.GetTask())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if len(task.Command) == 0 {
		return nil, status.Error(codes.InvalidArgument, "expected a task with a command")
	}
	return &pb.FindProgramResponse{Missing: process.LacksProgram(task)}, nil
}
