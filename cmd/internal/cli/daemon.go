//go:build linux && !client

package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
	"github.com/swarmnet/swarmnet/internal/linux/procs"
	"github.com/swarmnet/swarmnet/internal/linux/sched"
	"github.com/swarmnet/swarmnet/internal/timing/lag"
	"github.com/swarmnet/swarmnet/internal/util/logkeys"
	"github.com/swarmnet/swarmnet/internal/version"
)

// daemonSlack is the timer slack of the daemon's threads: how much later than requested the kernel may wake them.
// With the kernel's default of 50 µs, a third of an idle daemon's CPU time is lost. The Go runtime's monitor then
// sleeps for 20 µs in a loop while any thread runs. Timers fire a fraction of a millisecond before the runtime's own
// clock has reached them, so that it sleeps again.
const daemonSlack = time.Millisecond

// daemonFlags holds the flags of `swarmnet daemon`. A YAML file may set them by the same names.
type daemonFlags struct {
	c                           daemon.Config
	workloads                   workloadDefaults
	dns, pools                  []string
	config, logLevel, logFormat string
	taskLogBudget               string
	pathsOnly                   bool // read only the directories and the socket from the file
}

func (a *app) daemonCmd() *cobra.Command {
	var f daemonFlags
	cmd := &cobra.Command{Use: "daemon", Short: "Run the daemon of this host", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		if err := f.load(cmd.Flags()); err != nil {
			return err
		}
		logger, err := newLogger(a.stderr, f.logLevel, f.logFormat)
		if err != nil {
			return usageError{err}
		}
		f.c.Logger, f.c.NotifySocket = logger, os.Getenv("NOTIFY_SOCKET")
		os.Unsetenv("NOTIFY_SOCKET") // plugins and tools must not inherit it
		if f.c.DNS, err = parse.Addrs("dns", f.dns); err != nil {
			return usageError{err}
		}
		if f.c.AddressPools, err = parsePools(f.pools); err != nil {
			return err
		}
		f.c.TaskLogBudget, err = parseLogBudget(f.taskLogBudget)
		if err != nil {
			return err
		}
		if err := f.workloads.apply(&f.c); err != nil {
			return usageError{err}
		}
		if err := sched.SetTimerSlack(daemonSlack); err != nil {
			logger.Warn("an idle daemon will use more CPU", "err", err)
		}
		if err := sched.RaisePriority(); err != nil {
			logger.Info("the daemon has no CPU priority over its workloads", "err", err)
		}
		slog.SetDefault(logger) // for panics in code that has no logger
		meter := lag.Start()
		defer meter.Stop()
		ctx, cancel := context.WithCancel(cmd.Context())
		var watch sync.WaitGroup
		watch.Go(func() { procs.Watch(ctx) })
		watch.Go(func() { meter.Run(ctx, logger) })
		defer watch.Wait()
		defer cancel()
		return daemon.Run(ctx, f.c)
	}}
	cmd.AddCommand(a.daemonResetCmd(), a.daemonShutdownCmd())
	fl := cmd.Flags()
	fl.StringVar(&f.config, "config", "", "YAML file that sets any of these flags; the command line takes precedence")
	fl.StringVar(&f.c.DataDir, "data-dir", "/var/lib/swarmnet", "directory for persistent state")
	fl.StringVar(&f.c.RunDir, "run-dir", "/run/swarmnet", "directory for runtime files")
	fl.StringVar(&f.c.Containerd, "containerd", containerd.DefaultSocket, "socket of containerd, which runs images")
	fl.StringVar(&f.c.Snapshotter, "snapshotter", "auto",
		"storage of containers' files: overlayfs, native (full copies), or auto (overlayfs if it can be mounted)")
	fl.StringVar(&f.c.OCIRuntime, "oci-runtime", containerd.Runc,
		"program that starts containers and their health checks: runc, or crun, which needs less CPU time")
	fl.StringSliceVar(&f.c.InsecureRegistries, "insecure-registry", nil,
		"HOST[:PORT] or subnet of registries to use without TLS or certificate verification; repeatable")
	fl.StringSliceVar(&f.c.RegistryMirrors, "registry-mirror", nil,
		"[REGISTRY=]URL of a mirror to try first; without REGISTRY, of Docker Hub; repeatable")
	fl.StringVar(&f.c.SocketPath, "socket", "", "socket of the local API (default RUN-DIR/swarmnet.sock)")
	fl.StringVar(&f.c.SocketGroup, "socket-group", "",
		"name or number of a group that may use the socket; its members can become root (default: none)")
	fl.StringVar(&f.c.AuditLog, "audit-log", "",
		"absolute path of a file, or syslog: record what users do (default: off)")
	fl.StringVar(&f.c.ListenAddr, "listen-addr", ":4747", "[HOST]:PORT to listen on for the cluster; without HOST all IPv4 and IPv6 addresses")
	fl.StringVar(&f.c.AdvertiseAddr, "advertise-addr", "",
		"ADDRESS[:PORT] or INTERFACE[:PORT] at which other nodes reach this one; behind NAT, the public address "+
			"(default: the address of the host's only uplink)")
	fl.StringVar(&f.c.DataPathAddr, "data-path-addr", "",
		"ADDRESS or INTERFACE to which other nodes send VXLAN and WireGuard (default: the advertised one)")
	fl.BoolVar(&f.c.TrustedUnderlay, "trusted-underlay", false,
		"the network between the nodes is your own: allow public addresses without --encrypt-all")
	fl.StringArrayVar(&f.c.ManagerAddrs, "manager-addr", nil, "HOST[:PORT] of a manager, if the known ones have new addresses; repeatable")
	fl.StringVar(&f.c.MetricsAddr, "metrics-addr", daemon.DefaultMetricsAddr,
		"[ADDRESS]:PORT for /metrics, /healthz and /readyz; empty turns them off")
	fl.StringVar(&f.c.WebAddr, "web-addr", "",
		"[ADDRESS]:PORT for the dashboard: HTTP on loopback, otherwise HTTPS with an admin certificate (default: off)")
	fl.StringVar(&f.c.DockerAPI, "docker-api", "on",
		"on or off: serve Docker's API at RUN-DIR/docker.sock, and for reading at RUN-DIR/docker-ro.sock")
	fl.StringVar(&f.c.DockerAPIAddr, "docker-api-addr", "",
		"[ADDRESS]:PORT at which a manager serves Docker's API over TLS, for admin certificates (default: off)")
	fl.IntVar(&f.c.GossipPort, "gossip-port", 7946, "TCP and UDP port for gossip")
	fl.DurationVar(&f.c.GossipProbeInterval, "gossip-probe-interval", 500*time.Millisecond,
		"time between probes of other nodes; a longer one tolerates overloaded hosts, and finds dead ones later")
	fl.StringVar(&f.c.Balancer, "balancer", "auto", "load balancer: auto, ipvs or nft")
	fl.StringVar(&f.c.FastPath, "fast-path", "off", "cache busy TCP connections: auto, all or off")
	fl.StringVar(&f.c.IPVSScheduler, "ipvs-scheduler", "", "scheduler of IPVS: rr, wrr, lc, sh or mh (default rr)")
	fl.StringVar(&f.c.DockerSocket, "docker-socket", "auto",
		"socket of the Docker engine that gets the attachable networks, or off; auto: /run/docker.sock, or off with another --run-dir")
	fl.StringVar(&f.c.HostFirewall, "host-firewall", "auto", "auto: published ports obey the rules for incoming traffic, and iptables or firewalld get a rule that accepts forwarded traffic; off: neither")
	fl.StringVar(&f.c.RemoteExec, "remote-exec", "on",
		"off: refuse exec, attach, run, cp and port-forward unless they come from this node's sockets")
	fl.StringVar(&f.c.FloatingHook, "floating-hook", "",
		"absolute path of a program that asks the provider to route a floating IP to this node (default: none)")
	fl.StringVar(&f.c.Flows, "flows", "on", "on: count connections, for the command flows and for metrics; off: do not")
	fl.StringArrayVar(&f.pools, poolSetting, nil,
		"RANGE or base=RANGE,size=LENGTH for the subnets of this node's bridge networks; repeatable (default size: 24, or 64 for IPv6)")
	fl.StringArrayVar(&f.dns, "dns", nil, "DNS server for names outside the cluster (default: the host's); repeatable")
	fl.StringVar(&f.c.Hostname, "hostname", "", "name of this node (default: the host's)")
	fl.IntVar(&f.c.MaxFeatureLevel, "max-feature-level", version.FeatureLevel, "highest feature level that this manager allows; a lower one keeps a downgrade possible")
	f.workloads.add(fl)
	fl.StringVar(&f.taskLogBudget, "task-log-budget", "auto",
		"disk space for the logs of all tasks and containers, such as 10g; auto: a tenth of the disk, at most 4g")
	fl.StringVar(&f.c.TaskLogJournald, "task-log-journald", "off",
		"on or off: copy the output of new tasks and containers to journald")
	fl.StringVar(&f.logLevel, "log-level", "info", "debug, info, warn or error")
	fl.StringVar(&f.logFormat, "log-format", "text", "text or json")
	return cmd
}

// parseLogBudget returns bytes, or 0 for auto.
func parseLogBudget(s string) (int64, error) {
	if s == "auto" {
		return 0, nil
	}
	size, err := parse.Bytes(s)
	if err != nil || size < 4<<20 {
		return 0, usagef("--task-log-budget %q: expected auto, or a size of at least 4m", s)
	}
	return int64(size), nil
}

func newLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, fmt.Errorf("--log-level %q: expected one of debug, info, warn, error", level)
	}
	opts := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return slog.New(logkeys.Unique(slog.NewTextHandler(w, opts))), nil
	case "json":
		return slog.New(logkeys.Unique(slog.NewJSONHandler(w, opts))), nil
	}
	return nil, fmt.Errorf("--log-format %q: expected text or json", format)
}
