package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/swarmnet/swarmnet/client"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Connect to three managers, of which any one may be down, and list the services.
func ExampleDial() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{Host: "192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747", CertPath: "admin"})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	list, err := c.ListServices(ctx, &pb.ListServicesRequest{})
	if err != nil {
		log.Fatal(err)
	}
	for _, s := range list.GetServices() {
		fmt.Println(s.GetSpec().GetName(), s.GetStatus().GetRunning())
	}
}

// Create a service, and wait until its tasks run.
func ExampleClient_Wait() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	spec := &pb.ServiceSpec{Name: "web", Replicas: 2, Task: &pb.TaskSpec{Container: &pb.Container{Image: "nginx:alpine"}}}
	if _, err := c.CreateService(ctx, &pb.CreateServiceRequest{Spec: spec}); err != nil {
		log.Fatal(err)
	}
	if _, err := c.Wait(ctx, "web"); err != nil {
		log.Fatal(err)
	}
}

// Print the addresses of a service's backends on the network app, whenever they change.
func ExampleClient_WatchBackends() {
	ctx := context.Background()
	c, err := client.Dial(ctx, client.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()
	log.Fatal(c.WatchBackends(ctx, "web", func(backends []client.Backend) error {
		for _, b := range backends {
			fmt.Println(b.Node, b.Addrs["app"])
		}
		return nil
	}))
}
