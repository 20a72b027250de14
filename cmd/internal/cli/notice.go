package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const (
	// noticeEnv sets the time after which a command says what it waits for. 0 means never.
	noticeEnv     = "SWARMNET_NOTICE_AFTER"
	defaultNotice = 2 * time.Second
)

// envDuration returns the duration in an environment variable, or fallback if the variable is empty.
func envDuration(name string, fallback time.Duration) (time.Duration, error) {
	text := os.Getenv(name)
	if text == "" {
		return fallback, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, usagef("%s=%q: expected a duration such as 5s or 0", name, text)
	}
	return d, nil
}

// notices prints what slow requests wait for, each text once.
type notices struct {
	w     io.Writer
	after time.Duration

	mu      sync.Mutex
	printed map[string]bool
}

// intercept is a grpc.UnaryClientInterceptor.
func (n *notices) intercept(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	isThePurpose := method == pb.Local_WaitSandbox_FullMethodName
	isInBackground := method == healthpb.Health_Check_FullMethodName
	if !isThePurpose && !isInBackground {
		defer n.whenSlow(func() { n.print(awaited(method, req)) })()
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// interceptStream is a grpc.StreamClientInterceptor. A stream of the managers may have nothing to say, so a late first
// message only gets a notice if the daemon reports that there is no quorum.
func (n *notices) interceptStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, cc, method, opts...)
	if err != nil || ofDaemon(method) || method == pb.Relay_Connect_FullMethodName {
		return stream, err
	}
	return watchedStream{stream, n.whenSlow(func() {
		info, err := pb.NewLocalClient(cc).Info(ctx, &pb.InfoRequest{})
		if err == nil && info.GetRole() == pb.Role_ROLE_MANAGER && !info.GetQuorum() {
			n.print(awaitedManagers)
		}
	})}, nil
}

// watchedStream calls received after each message.
type watchedStream struct {
	grpc.ClientStream
	received func()
}

func (s watchedStream) RecvMsg(m any) error {
	defer s.received()
	return s.ClientStream.RecvMsg(m)
}

// whenSlow calls f when the time for a notice is over. stop prevents that, or waits until f has returned.
func (n *notices) whenSlow(f func()) (stop func()) {
	if n.after == 0 {
		return func() {}
	}
	done := make(chan struct{})
	timer := time.AfterFunc(n.after, func() {
		defer close(done)
		f()
	})
	return sync.OnceFunc(func() {
		if !timer.Stop() {
			<-done
		}
	})
}

func (n *notices) print(text string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.printed[text] {
		n.printed[text] = true
		fmt.Fprintln(n.w, "Waiting for "+printable(text))
	}
}

const awaitedManagers = "the managers to answer: more than half of them must be up and connected"

// ofDaemon reports whether the node's daemon answers a method by itself.
func ofDaemon(method string) bool {
	service := strings.Trim(path.Dir(method), "/")
	return service == pb.Local_ServiceDesc.ServiceName || service == pb.Images_ServiceDesc.ServiceName ||
		service == pb.Transfer_ServiceDesc.ServiceName
}

// awaited returns the cause for which a request may take long.
func awaited(method string, req any) string {
	const needsManagers = ": a network of the cluster needs an answer of the managers"
	switch r := req.(type) {
	case *pb.StopSandboxRequest:
		limit := "its stop timeout"
		if r.GetGrace() != nil {
			limit = r.GetGrace().AsDuration().String()
		}
		return fmt.Sprintf("%s to end: it is killed after %s", r.GetRef(), limit)
	case *pb.RemoveSandboxRequest:
		return r.GetRef() + " to end and to give its addresses back"
	case *pb.ConnectNetworkRequest:
		return fmt.Sprintf("%s to join %s%s", r.GetSandbox(), r.GetAttachment().GetNetwork(), needsManagers)
	case *pb.DisconnectNetworkRequest:
		return fmt.Sprintf("%s to leave %s%s", r.GetSandbox(), r.GetNetwork(), needsManagers)
	case *pb.InitRequest:
		return fmt.Sprintf("the new manager to answer at %s: that address must route to this host",
			cmp.Or(r.GetAdvertiseAddr(), "the daemon's --advertise-addr"))
	case *pb.JoinClusterRequest:
		return "a manager at " + strings.Join(r.GetRemotes(), ", ") + " to admit this node"
	case *pb.ImageRequest:
		return "the registry to answer for " + r.GetImage()
	case *pb.UnlockRequest:
		return "the key to be checked, and the manager to read its data"
	case *pb.LeaveRequest:
		return "the managers to confirm, and for the cluster's tasks on this node to end"
	}
	switch {
	case method == pb.Local_CreateSandbox_FullMethodName, method == pb.Local_StartSandbox_FullMethodName:
		return "the container to get its addresses and to start"
	case method == pb.Local_Doctor_FullMethodName:
		return "the daemon to finish its checks and probes"
	case method == pb.Diagnosis_Examine_FullMethodName, method == pb.Diagnosis_TraceTask_FullMethodName:
		return "the nodes to finish their probes"
	case method == pb.Control_CreateFloatingAddress_FullMethodName,
		method == pb.Control_UpdateFloatingAddress_FullMethodName,
		method == pb.Control_MoveFloatingAddress_FullMethodName:
		return "the managers to answer, and for the nodes to probe their LAN"
	case method == pb.Control_RemoveNetwork_FullMethodName:
		return "the last tasks on the network to stop"
	case method == pb.Control_DiffNode_FullMethodName:
		return "the managers and the node to answer"
	case !ofDaemon(method):
		return awaitedManagers
	}
	return "the daemon to answer"
}
