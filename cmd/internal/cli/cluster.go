package cli

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func (a *app) clusterCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "cluster", Aliases: []string{"swarm"},
		Short: "Create, join and leave a cluster (like docker swarm)"})
	cmd.AddCommand(a.clusterInitCmd(), a.clusterJoinCmd(), a.clusterLeaveCmd(), a.clusterInfoCmd(), a.joinTokenCmd(), a.clusterUpdateCmd(), a.adminCertCmd(),
		a.clusterBackupCmd(), a.clusterRestoreCmd(), a.clusterCACmd(), a.unlockCmd(), a.unlockKeyCmd())
	return cmd
}

// clusterFlags are the flags of init and update.
type clusterFlags struct {
	pools                       []string
	poolSize                    int
	certExpiry, heartbeat, rest time.Duration
	downAfter                   time.Duration
	history                     uint32
	budget                      string
	dataPathPort                uint16
	autolock                    bool
}

func (f *clusterFlags) add(cmd *cobra.Command) {
	d := model.DefaultClusterSpec()
	fl := cmd.Flags()
	fl.StringArrayVar(&f.pools, "default-addr-pool", nil, "IPv4 or IPv6 pool to allocate subnets from; repeatable (default "+d.AddrPools[0].Base.String()+" and unique local IPv6 addresses)")
	fl.IntVar(&f.poolSize, "default-addr-pool-mask-length", d.AddrPools[0].Size, "prefix length of IPv4 subnets; IPv6 subnets are /64")
	fl.DurationVar(&f.certExpiry, "cert-expiry", d.CertExpiry, "lifetime of node certificates; nodes renew them halfway through")
	fl.DurationVar(&f.heartbeat, "dispatcher-heartbeat", d.HeartbeatPeriod, "interval between an agent's heartbeats")
	fl.DurationVar(&f.downAfter, "node-down-after", d.DownAfter, "time without a heartbeat until a node's tasks are replaced")
	fl.DurationVar(&f.rest, "address-rest", d.AddressRest,
		"delay before a released address that others may know is reused")
	fl.StringVar(&f.budget, "memory-budget", "",
		"memory that services, networks and nodes may need per manager; 0 or unset: 60% of the smallest manager's")
	fl.Uint32Var(&f.history, "task-history-limit", d.TaskHistory, "number of exited tasks to keep for each slot")
	fl.BoolVar(&f.autolock, "autolock", false, autolockUsage)
}

// pool returns an address pool with subnets of the requested length. IPv6 subnets are /64 (RFC 4291 section 2.5.1),
// or the whole pool if it is smaller.
func (f *clusterFlags) pool(base netip.Prefix) model.AddrPool {
	if base.Addr().Is6() {
		return model.AddrPool{Base: base, Size: max(64, base.Bits())}
	}
	return model.AddrPool{Base: base, Size: f.poolSize}
}

// apply copies the flags that were given to a spec.
func (f *clusterFlags) apply(cmd *cobra.Command, s *model.ClusterSpec) error {
	given := cmd.Flags().Changed
	if given("default-addr-pool") {
		s.AddrPools = nil
		for _, text := range f.pools {
			p, err := parse.Prefix("default-addr-pool", text)
			if err != nil {
				return usageError{err}
			}
			s.AddrPools = append(s.AddrPools, f.pool(p))
		}
	} else if given("default-addr-pool-mask-length") {
		if len(s.AddrPools) == 0 {
			s.AddrPools = model.DefaultClusterSpec().AddrPools
		}
		pools := make([]model.AddrPool, len(s.AddrPools))
		for i, p := range s.AddrPools {
			pools[i] = f.pool(p.Base)
		}
		s.AddrPools = pools
	}
	set := func(name string, to *time.Duration, v time.Duration) error {
		if given(name) {
			if v <= 0 {
				return usagef("--%s %v: expected a duration above 0", name, v)
			}
			*to = v
		}
		return nil
	}
	for _, d := range []struct {
		name string
		to   *time.Duration
		v    time.Duration
	}{{"cert-expiry", &s.CertExpiry, f.certExpiry}, {"dispatcher-heartbeat", &s.HeartbeatPeriod, f.heartbeat},
		{"node-down-after", &s.DownAfter, f.downAfter}, {"address-rest", &s.AddressRest, f.rest}} {
		if err := set(d.name, d.to, d.v); err != nil {
			return err
		}
	}
	if given("task-history-limit") {
		s.TaskHistory = f.history
	}
	if given("memory-budget") {
		size, err := parse.Bytes(f.budget)
		if err != nil {
			return usagef("--memory-budget %q: %v", f.budget, err)
		}
		s.MemoryBudget = size
	}
	if given("data-path-port") {
		s.DataPathPort = f.dataPathPort
	}
	return nil
}

func parseAvailability(s string) (pb.Availability, error) {
	v, err := model.ParseAvailability(s)
	if err != nil {
		return 0, usageError{fmt.Errorf("--availability: %w", err)}
	}
	return wire.AvailabilityToProto(v), nil
}

func (a *app) clusterInitCmd() *cobra.Command {
	var (
		f                                       clusterFlags
		listen, advertise, availability, format string
		force                                   bool
		root                                    rootFlags
	)
	cmd := &cobra.Command{Use: "init", Short: "Create a cluster with this node as its first manager", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		if err := checkJSONFlag(format); err != nil {
			return err
		}
		if force {
			return a.forceNewCluster(cmd, listen, advertise, format)
		}
		var spec model.ClusterSpec
		if err := f.apply(cmd, &spec); err != nil {
			return err
		}
		av, err := parseAvailability(availability)
		if err != nil {
			return err
		}
		local, err := a.local(cmd.Context())
		if err != nil {
			return err
		}
		if err := root.read(cmd); err != nil {
			return err
		}
		r, err := local.Init(cmd.Context(), &pb.InitRequest{CaCert: root.cert, CaKey: root.key, Autolock: f.autolock,
			Spec: wire.ClusterSpecToProto(spec), ListenAddr: listen, AdvertiseAddr: advertise, Availability: av})
		if err != nil {
			return err
		}
		a.noteNAT(r.GetNat())
		if format != "" {
			return a.printLine(struct{ Node, AdvertiseAddr, WorkerToken, UnlockKey string }{
				r.GetNodeId(), r.GetAdvertiseAddr(), r.GetWorkerToken(), r.GetUnlockKey(),
			})
		}
		fmt.Fprintf(a.stdout, "Cluster initialized: current node (%s) is now a manager.\n\n", r.GetNodeId())
		fmt.Fprintln(a.stdout, joinAdvice(model.RoleWorker, r.GetWorkerToken(), r.GetAdvertiseAddr()))
		fmt.Fprintln(a.stdout,
			"To add a manager, run `swarmnet cluster join-token manager` and follow the instructions.")
		return a.appendUnlockKey(r.GetUnlockKey())
	}}
	f.add(cmd)
	root.add(cmd)
	addJSONFlag(cmd, &format)
	cmd.Flags().Uint16Var(&f.dataPathPort, "data-path-port", model.DefaultDataPathPort, "UDP port for VXLAN traffic")
	cmd.Flags().BoolVar(&force, "force-new-cluster", false, "recover a cluster that has permanently lost its quorum: this node becomes its only manager")
	joinFlags(cmd, &listen, &advertise, &availability)
	return cmd
}

// noteNAT says that the node expects NAT, because the address may only be mistyped.
func (a *app) noteNAT(translation string) {
	if translation != "" {
		fmt.Fprintf(a.stderr, "note: this host does not have its advertised address, so NAT must forward %s: "+
			"`swarmnet doctor` tests that\n", printable(translation))
	}
}

func joinFlags(cmd *cobra.Command, listen, advertise, availability *string) {
	cmd.Flags().StringVar(listen, "listen-addr", "", "HOST:PORT to listen on (default: the daemon's --listen-addr)")
	cmd.Flags().StringVar(advertise, "advertise-addr", "",
		"ADDRESS[:PORT] or INTERFACE[:PORT] at which other nodes reach this one; behind NAT, the public address "+
			"(default: the daemon's --advertise-addr)")
	cmd.Flags().StringVar(availability, "availability", "active", "active, pause (no new tasks) or drain (no tasks)")
}

func (a *app) clusterJoinCmd() *cobra.Command {
	var token, tokenFile, listen, advertise, availability string
	var outbound bool
	cmd := &cobra.Command{Use: "join --token-file FILE HOST:PORT…", Short: "Join this node to a cluster", Args: atLeast("HOST:PORT"), RunE: func(cmd *cobra.Command, args []string) error {
		token, err := a.readToken(cmd.Context(), token, tokenFile)
		if err != nil {
			return err
		}
		av, err := parseAvailability(availability)
		if err != nil {
			return err
		}
		remotes := make([]string, len(args))
		for i, arg := range args {
			if remotes[i], err = ops.ManagerAddr(arg); err != nil {
				return usageError{err}
			}
		}
		local, err := a.local(cmd.Context())
		if err != nil {
			return err
		}
		r, err := local.JoinCluster(cmd.Context(), &pb.JoinClusterRequest{
			Token: token, Remotes: remotes, ListenAddr: listen, AdvertiseAddr: advertise, Availability: av,
			OutboundOnly: outbound,
		})
		if err != nil && slices.ContainsFunc(remotes, func(r string) bool { return strings.HasSuffix(r, ":2377") }) {
			return fmt.Errorf("%s; 2377 is Docker Swarm's port, and swarmnet's default is 4747", explain(err))
		}
		if err != nil {
			return err
		}
		role, err := wire.RoleFromProto(r.GetRole())
		if err != nil {
			return err
		}
		if outbound && !r.GetOutboundOnly() {
			return errors.New("this node is a member, but not outbound-only: run `swarmnet cluster leave`, and join again")
		}
		a.noteNAT(r.GetNat())
		if w := r.GetWarning(); w != "" {
			fmt.Fprintln(a.stderr, "warning:", printable(w))
		}
		fmt.Fprintf(a.stdout, "This node joined a cluster as a %s.\n", role)
		return nil
	}}
	cmd.Flags().StringVar(&token, "token", "", "join token; other users of the host can see it in the process list")
	cmd.Flags().StringVar(&tokenFile, "token-file", "", "file with the join token, or - for standard input")
	cmd.Flags().BoolVar(&outbound, "outbound-only", false,
		"join as a worker without an open port, such as behind a home router")
	joinFlags(cmd, &listen, &advertise, &availability)
	return cmd
}

func (a *app) clusterLeaveCmd() *cobra.Command {
	var force bool
	cmd := &cobra.Command{Use: "leave", Short: "Leave the cluster", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		local, err := a.local(cmd.Context())
		if err != nil {
			return err
		}
		was, err := local.Info(cmd.Context(), &pb.InfoRequest{})
		if err != nil {
			return err
		}
		if _, err := local.Leave(cmd.Context(), &pb.LeaveRequest{Force: force}); err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, "Node left the cluster.")
		// Without force, a count of one is that of the managers that remain after this node's demotion.
		wasOnlyManager := force && was.GetManagerCount() == 1
		if wasOnlyManager {
			fmt.Fprintln(a.stderr, "It was the only manager: the cluster has ended, and its networks, services and join tokens are erased.")
		}
		if wasOnlyManager && was.GetNodeCount() > 1 {
			fmt.Fprintln(a.stderr,
				"Run `swarmnet cluster leave` on its other nodes. Their tasks keep running until then.")
		}
		return nil
	}}
	cmd.Flags().BoolVarP(&force, "force", "f", false, "leave even if the node is a manager")
	return cmd
}

func (a *app) clusterUpdateCmd() *cobra.Command {
	var f clusterFlags
	var encryption encryptionFlags
	cmd := &cobra.Command{Use: "update", Short: "Change the cluster's settings", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		control, err := a.control(cmd.Context())
		if err != nil {
			return err
		}
		edit := func() error {
			m, err := control.GetCluster(cmd.Context(), &pb.GetClusterRequest{})
			if err != nil {
				return err
			}
			c, err := wire.ClusterFromProto(m)
			if err != nil {
				return err
			}
			was := wire.ClusterSpecToProto(c.Spec)
			if err := f.apply(cmd, &c.Spec); err != nil {
				return err
			}
			if err := encryption.apply(cmd, &c.Spec.Encryption); err != nil {
				return err
			}
			spec := wire.ClusterSpecToProto(c.Spec)
			_, err = control.UpdateCluster(cmd.Context(), &pb.UpdateClusterRequest{
				Spec: spec, Version: c.Meta.Updated, UpdateMask: wire.ChangedFields(was, spec),
			})
			return err
		}
		if err := ops.RepeatEdit(cmd.Context(), edit); err != nil {
			return err
		}
		if cmd.Flags().Changed("autolock") {
			if err := a.setAutolock(cmd.Context(), f.autolock); err != nil {
				return err
			}
		}
		if cmd.Flags().Changed("encrypt-all") {
			if err := a.ops().AwaitEncryptAll(cmd.Context(), a.note, encryption.all); err != nil {
				return err
			}
		}
		fmt.Fprintln(a.stdout, "Cluster updated.")
		return nil
	}}
	f.add(cmd)
	encryption.add(cmd)
	a.addTimeoutFlag(cmd)
	return cmd
}
