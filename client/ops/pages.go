package ops

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// pageSize is the number of objects that commands request at a time.
const pageSize = 1000

// maxRestarts is the number of times that a list starts again.
const maxRestarts = 5

// allPages returns the objects of all pages. If the managers no longer keep the revision of the first page, it starts
// again.
func allPages[M any](get func(token string) (page []M, next string, err error)) ([]M, error) {
	var out []M
	for token, restarts := "", 0; ; {
		page, next, err := get(token)
		switch {
		case token != "" && status.Code(err) == codes.OutOfRange && restarts < maxRestarts:
			restarts++
			out, token = nil, ""
			continue
		case err != nil:
			return nil, err
		}
		out, token = append(out, page...), next
		if token == "" {
			return out, nil
		}
	}
}

// ListNodes returns the nodes of all pages, and the status of the managers.
func ListNodes(ctx context.Context, c pb.ControlClient) (nodes []*pb.Node, managers []*pb.ManagerStatus, err error) {
	nodes, err = allPages(func(token string) ([]*pb.Node, string, error) {
		r, err := c.ListNodes(ctx, &pb.ListNodesRequest{PageSize: pageSize, PageToken: token})
		managers = r.GetManagers()
		return r.GetNodes(), r.GetNextPageToken(), err
	})
	return nodes, managers, err
}

// listNetworks returns the cluster's networks of all pages.
func listNetworks(ctx context.Context, c pb.ControlClient, anyOf *pb.Selector,
) ([]*pb.Network, map[string]*pb.NetworkStatus, error) {
	statuses := map[string]*pb.NetworkStatus{} // by id
	list, err := allPages(func(token string) ([]*pb.Network, string, error) {
		r, err := c.ListNetworks(ctx, &pb.ListNetworksRequest{AnyOf: anyOf, PageSize: pageSize, PageToken: token})
		for _, st := range r.GetStatuses() {
			statuses[st.GetNetwork()] = st
		}
		return r.GetNetworks(), r.GetNextPageToken(), err
	})
	return list, statuses, err
}

// WithoutStatus returns the stored fields of a service. Its status costs the managers a look at each of its tasks.
func WithoutStatus() (paths []string) {
	fields := (*pb.Service)(nil).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if name := fields.Get(i).Name(); name != "status" {
			paths = append(paths, string(name))
		}
	}
	return paths
}

// ListServices returns the services of all pages. If fields are named, it may leave the others out.
func ListServices(ctx context.Context, c pb.ControlClient, anyOf *pb.Selector, fields ...string) ([]*pb.Service, error) {
	req := &pb.ListServicesRequest{AnyOf: anyOf, ReadMask: &fieldmaskpb.FieldMask{Paths: fields}, PageSize: pageSize}
	return allPages(func(token string) ([]*pb.Service, string, error) {
		req.PageToken = token
		r, err := c.ListServices(ctx, req)
		return r.GetServices(), r.GetNextPageToken(), err
	})
}

func listTasks(ctx context.Context, c pb.ControlClient, src TaskSource) ([]*pb.Task, error) {
	var labels []string
	if src.Label != "" {
		labels = []string{src.Label}
	}
	return allPages(func(token string) ([]*pb.Task, string, error) {
		r, err := c.ListTasks(ctx, &pb.ListTasksRequest{Service: src.Service, Node: src.Node, Labels: labels,
			AnyOf: src.AnyOf, States: src.States, PageSize: pageSize, PageToken: token})
		for _, m := range r.GetTasks() {
			if src.withoutSpecs {
				m.Spec, m.ServiceLabels = nil, nil
			}
		}
		return r.GetTasks(), r.GetNextPageToken(), err
	})
}

func listEndpoints(ctx context.Context, c pb.ControlClient, network string) ([]*pb.Endpoint, error) {
	return allPages(func(token string) ([]*pb.Endpoint, string, error) {
		r, err := c.ListEndpoints(ctx, &pb.ListEndpointsRequest{Network: network, PageSize: pageSize, PageToken: token})
		return r.GetEndpoints(), r.GetNextPageToken(), err
	})
}
