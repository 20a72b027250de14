package cli

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (a *app) sandboxUpdateCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "update NAME…", Short: "Change the limits or restart policy of containers",
		Args: atLeast("NAME"), ValidArgsFunction: a.completeSandboxes(0, ownSandbox),
		Long: `Change the limits or the restart policy of containers on this node. Running ones get the limits at
once, without a restart. For tasks, use "swarmnet service update".

Like docker update, with this difference: 0 removes a limit.`,
		Example: "  swarmnet update --restart unless-stopped db",
		RunE: func(cmd *cobra.Command, args []string) error {
			change, err := sandboxChange(cmd.Flags())
			if err != nil {
				return usageError{err}
			}
			if proto.Size(change) == 0 {
				return usagef("nothing to update: give --cpus, --memory, --pids-limit or --restart")
			}
			local, err := a.ops().Local(cmd.Context())
			if err != nil {
				return err
			}
			return a.eachAtOnce(args, func(ref string) error {
				req := proto.CloneOf(change)
				req.Ref = ref
				_, err := local.UpdateSandbox(cmd.Context(), req)
				return err
			})
		}}
	f := cmd.Flags()
	f.String("cpus", "", "CPU limit, as a `number` of CPUs such as 0.5; 0: unlimited")
	f.StringP("memory", "m", "", "memory limit including swap, as a `size` such as 512m; 0: unlimited")
	f.String("pids-limit", "", "maximum `number` of processes and threads; 0: unlimited")
	f.String("restart", "", "restart policy: no, on-failure[:N], always or unless-stopped")
	policies := []string{"no", "on-failure", "always", "unless-stopped"}
	a.mustCompleteFlag(cmd, "restart", cobra.FixedCompletions(policies, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// sandboxChange returns the request for the flags of update, without a sandbox.
func sandboxChange(f *pflag.FlagSet) (*pb.UpdateSandboxRequest, error) {
	cpus, cpusErr := limitFlag(f.Lookup("cpus"), parse.NanoCPUs)
	memory, memoryErr := limitFlag(f.Lookup("memory"), parse.Bytes)
	pids, pidsErr := limitFlag(f.Lookup("pids-limit"), parse.Pids)
	restart := f.Lookup("restart").Value.String()
	_, _, restartErr := parse.Restart(restart)
	req := &pb.UpdateSandboxRequest{NanoCpus: cpus, MemoryBytes: memory, Pids: pids, Restart: restart}
	return req, cmp.Or(cpusErr, memoryErr, pidsErr, restartErr)
}

// limitFlag returns the value of a flag, or nil if it was not given.
func limitFlag(f *pflag.Flag, read func(string) (uint64, error)) (*wrapperspb.UInt64Value, error) {
	if !f.Changed {
		return nil, nil
	}
	n, err := read(f.Value.String())
	if err != nil {
		return nil, fmt.Errorf("--%s %q: %w", f.Name, f.Value, err)
	}
	return wrapperspb.UInt64(n), nil
}
