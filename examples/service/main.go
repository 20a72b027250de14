// This program makes a network and a service, scales the service, follows events and cleans up.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/swarmnet/swarmnet/client"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	c, err := client.Dial(ctx, client.Config{}) // $SWARMNET_HOST and $SWARMNET_CERT_PATH, like the command line
	if err != nil {
		return err
	}
	defer c.Close()
	go c.Watch(ctx, &pb.EventsRequest{}, func(e *pb.Event) error { _, err := fmt.Println(e.GetAction(), e.GetKind(), e.GetName()); return err })
	network, err := c.CreateNetwork(ctx, &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: "shop"}})
	if err != nil {
		return err
	}
	web, err := c.CreateService(ctx, &pb.CreateServiceRequest{Spec: &pb.ServiceSpec{
		Name: "web", Replicas: 1, Task: &pb.TaskSpec{Command: []string{"swarmnet", "whoami"}}, Networks: []*pb.NetworkAttachment{{Network: "shop"}},
	}})
	if err != nil {
		return err
	}
	if web, err = c.Wait(ctx, web.GetId()); err != nil {
		return err
	}
	web.Spec.Replicas = 3
	if _, err := c.UpdateService(ctx, &pb.UpdateServiceRequest{Ref: web.GetId(), Spec: web.GetSpec(), Version: web.GetMeta().GetUpdated()}); err != nil {
		return err
	}
	if web, err = c.Wait(ctx, web.GetId()); err != nil {
		return err
	}
	fmt.Println("running:", web.GetStatus().GetRunning())
	if _, err := c.RemoveService(ctx, &pb.ObjectRef{Ref: web.GetId()}); err != nil {
		return err
	}
	_, err = c.RemoveNetwork(ctx, &pb.ObjectRef{Ref: network.GetId()})
	return err
}
