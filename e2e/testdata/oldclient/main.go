// This program is compiled against the protos of the first version whose API is kept. It does what examples/service
// does, and adds a task to the service "newer".
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	ctx := context.Background()
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	c := pb.NewControlClient(must(grpc.NewClient("unix:///run/swarmnet/swarmnet.sock", plain)))
	scale := func(name string, more uint32) (running uint32) {
		s := must(c.GetService(ctx, &pb.ObjectRef{Ref: name}))
		s.Spec.Replicas += more
		must(c.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: s.Id, Spec: s.Spec, Version: s.Meta.Updated}))
		for ; running != s.Spec.Replicas; time.Sleep(100 * time.Millisecond) {
			running = 0
			for _, t := range must(c.ListTasks(ctx, &pb.ListTasksRequest{Service: s.Id})).Tasks {
				if t.GetStatus().GetState() == pb.TaskState_TASK_STATE_RUNNING {
					running++
				}
			}
		}
		return running
	}
	network := must(c.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "shop"}}))
	events := must(c.Events(ctx, &pb.EventsRequest{Since: network.Meta.Created}))
	must(c.CreateService(ctx, &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: "web", Replicas: 1, Task: &pb.TaskSpec{Command: []string{"swarmnet", "whoami"}},
		Networks: []*pb.NetworkAttachment{{Network: "shop"}},
	}}))
	for e := new(pb.Event); e.Name != "web"; fmt.Println(e.Action, e.Kind, e.Name) {
		e = must(events.Recv())
	}
	fmt.Println("running:", scale("web", 2))
	scale("newer", 1)
	must(c.RemoveService(ctx, &pb.ObjectRef{Ref: "web"}))
	for ; ; time.Sleep(100 * time.Millisecond) {
		if r, err := c.RemoveNetwork(ctx, &pb.ObjectRef{Ref: "shop"}); status.Code(err) != codes.FailedPrecondition {
			must(r, err)
			return
		}
	}
}
