package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/spec/refs"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// nodeCommands have --node, like those of sandboxes.
const nodeCommands = "compose container doctor events image images info inspect load network port-forward pull rmi " +
	"save system tag volume"

// addNodeFlag adds --node before and after the commands of a node. All others refuse it, because they would act on
// another node than the user expects.
func (a *app) addNodeFlag(root *cobra.Command) {
	root.Flags().StringVar(&a.node, "node", "", "run the command on this node, through a manager")
	a.mustCompleteFlag(root, "node", a.complete(0, nodeNames))
	flag, ofSandboxes := root.Flags().Lookup("node"), a.sandboxCmds()
	for _, cmd := range root.Commands() {
		if ofSandboxes[cmd.Name()] != nil || slices.Contains(strings.Fields(nodeCommands), cmd.Name()) {
			cmd.PersistentFlags().AddFlag(flag)
		}
	}
}

func (a *app) checkNodeFlag(cmd *cobra.Command) error {
	switch flag := cmd.Root().Flags().Lookup("node"); {
	case !flag.Changed || cmd.Name() == cobra.ShellCompRequestCmd:
	case a.node == "":
		return usagef("--node is empty: expected a name from `swarmnet node ls`")
	case cmd.Flags().Lookup("node") != flag:
		return usagef("`%s` cannot run on another node: omit the --node before it", cmd.CommandPath())
	}
	return nil
}

// hasNode reports whether there is a node for requests that are about one.
func (a *app) hasNode() bool { return a.node != "" || strings.HasPrefix(a.host, "unix://") }

type (
	nodeKey      struct{}
	unrelayedKey struct{} // its requests ignore --node
)

// onNode returns a context whose requests go to a node, as with --node. For "", it changes nothing.
func onNode(ctx context.Context, node string) context.Context {
	return context.WithValue(ctx, nodeKey{}, node)
}

// relayed returns the connection for a request to another node, or nil.
func (a *app) relayed(ctx context.Context, cc *grpc.ClientConn, method string) (*relay.Node, error) {
	node, _ := ctx.Value(nodeKey{}).(string)
	node = cmp.Or(node, a.node)
	if node == "" || !ofDaemon(method) || ctx.Value(unrelayedKey{}) != nil {
		return nil, nil
	}
	return a.nodes.Dial(ctx, cc, node)
}

// relayCall is a grpc.UnaryClientInterceptor.
func (a *app) relayCall(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
	switch node, err := a.relayed(ctx, cc, method); {
	case err != nil:
		return err
	case node != nil:
		return node.Invoke(ctx, method, req, reply, opts...)
	}
	return invoke(ctx, method, req, reply, cc, opts...)
}

// relayStream is a grpc.StreamClientInterceptor.
func (a *app) relayStream(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	switch node, err := a.relayed(ctx, cc, method); {
	case err != nil:
		return nil, err
	case node != nil:
		return node.NewStream(ctx, desc, method, opts...)
	}
	return open(ctx, desc, cc, method, opts...)
}

// locate returns the sandbox or the tasks that a name stands for. Those of this node may lack Node. This node decides
// alone if it has a sandbox or a running task of that name, or if no manager knows better. Unless all is set, its only
// task of a service stands for that service.
func (a *app) locate(ctx context.Context, ref string, all bool) ([]*pb.LocatedTask, error) {
	conn, err := a.dial(ctx)
	if err != nil {
		return nil, err
	}
	var (
		own    ops.Sandbox
		ownErr error
		here   = []*pb.LocatedTask{{Id: ref, Name: ref}}
	)
	if a.hasNode() {
		own, _, ownErr = a.ops().Sandbox(ctx, ref)
		named := refs.MeansTask(ref, own.Spec.Name) && own.State == model.SandboxRunning && !all
		if a.node != "" || ownErr == nil && (own.Service == "" || named || ref == string(own.ID)) {
			return here, ownErr
		}
	}
	r, err := pb.NewRelayClient(conn).Locate(ctx, &pb.ObjectRef{Ref: ref})
	switch {
	case !a.hasNode(), status.Code(err) == codes.Aborted,
		ops.IsNotFound(err) && ownErr != nil && strings.Contains(ref, "."):
		return r.GetTasks(), err
	case err != nil:
		return here, ownErr
	}
	for _, t := range r.GetTasks() {
		if t.GetId() == string(own.ID) {
			t.Node = ""
		}
	}
	return r.GetTasks(), nil
}

// enter directs the rest of the command to the node of a sandbox or task. It returns that node's API, and the name
// that it has there.
func (a *app) enter(ctx context.Context, ref string) (pb.LocalClient, string, error) {
	tasks, err := a.locate(ctx, ref, false)
	if ops.IsNotFound(err) {
		err = a.suggestStackService(ctx, ref, err)
	}
	if err != nil {
		return nil, "", err
	}
	if len(tasks) > 1 {
		return nil, "", fmt.Errorf("service %s has %d tasks: name one, such as %s", ref, len(tasks), tasks[0].GetName())
	}
	a.node = cmp.Or(tasks[0].GetNode(), a.node)
	return pb.NewLocalClient(a.conn), tasks[0].GetId(), nil
}

// suggestStackService adds a hint to notFound if ref is the key of a service in its stack file.
func (a *app) suggestStackService(ctx context.Context, ref string, notFound error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	list, _ := a.ops().ServiceFields(ctx, ops.Labelled(dnsnames.LabelStack), "spec.name", "spec.labels") // a worker gives no hint
	for _, s := range list {
		if spec := s.GetSpec(); spec.GetName() == spec.GetLabels()[dnsnames.LabelStack]+"_"+ref {
			why := status.Convert(notFound).Message()
			return status.Errorf(codes.NotFound, "%s: did you mean %s?", why, spec.GetName())
		}
	}
	return notFound
}

// completeTasks adds the running tasks of all nodes to the completions of completeSandboxes.
func (a *app) completeTasks(most int, keep func(sandboxInfo) bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		own, directive := a.completeSandboxes(most, keep)(cmd, args, prefix)
		if a.node != "" {
			return own, directive
		}
		others, _ := a.complete(most, func(ctx context.Context, _ pb.ControlClient, prefix string) (refs []ref, _ error) {
			service, _, _ := strings.Cut(prefix, ".")
			running := []pb.TaskState{pb.TaskState_TASK_STATE_RUNNING}
			tasks, err := a.ops().Tasks(ctx, taskSource{AnyOf: ops.Beginning(service), States: running})
			for _, t := range tasks {
				if t.Status.State == model.TaskRunning && !t.Standalone() && !slices.Contains(own, t.Name()) {
					refs = append(refs, ref{t.SlotName(), ""})
				}
			}
			return refs, err
		})(cmd, args, prefix)
		return append(own, others...), directive
	}
}
