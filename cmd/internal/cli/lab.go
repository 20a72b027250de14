//go:build linux && !client

package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/demo"
)

func (a *app) labCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "lab", Short: "Run a cluster on this machine, each node in its own namespaces"})
	name := lab.DefaultName
	cmd.PersistentFlags().StringVar(&name, "name", name, "name of the lab")
	one := func(use, short string, do func(ctx context.Context, l *lab.Lab, node string) error) *cobra.Command {
		return &cobra.Command{Use: use + " NODE", Short: short, Args: exactly("NODE"), ValidArgsFunction: completeLabNodes(&name), RunE: func(cmd *cobra.Command, args []string) error {
			l, err := lab.Open(name)
			if err != nil {
				return err
			}
			return do(cmd.Context(), l, args[0])
		}}
	}
	var hard bool
	stop := one("stop", "Stop only the daemon of a node", func(_ context.Context, l *lab.Lab, node string) error { return l.Stop(node, hard) })
	stop.Flags().BoolVar(&hard, "kill", false, "send SIGKILL instead of SIGTERM")
	start := one("start", "Boot a node that is off, or start its daemon", nil)
	start.Use, start.Args, start.DisableFlagsInUseLine = "start NODE [-- DAEMON-FLAGS…]", atLeast("NODE"), true
	start.RunE = func(cmd *cobra.Command, args []string) error {
		l, err := lab.Open(name)
		if err != nil {
			return err
		}
		return l.Start(cmd.Context(), args[0], args[1:]...)
	}
	renumber := one("renumber", "Give a home's router another public address",
		func(_ context.Context, l *lab.Lab, home string) error { return l.Renumber(home) })
	renumber.Use, renumber.Args = "renumber HOME", exactly("HOME")
	renumber.ValidArgsFunction = func(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if l, err := lab.Open(name); err == nil && len(args) == 0 {
			return l.Homes(), cobra.ShellCompDirectiveNoFileComp
		}
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	cmd.AddCommand(a.labUpCmd(&name), a.labDownCmd(&name), a.labLsCmd(), a.labStatusCmd(&name), a.labExecCmd(&name), a.labAddCmd(&name), a.labDemoCmd(&name),
		one("kill", "Power a node off without a shutdown", func(_ context.Context, l *lab.Lab, node string) error { return l.Kill(node) }),
		stop,
		start,
		labCutCmd(&name),
		a.labNarrowCmd(&name),
		labSlowCmd(&name),
		a.labLoadCmd(&name),
		a.labDashboardCmd(&name),
		labHealCmd(&name), renumber,
	)
	return cmd
}

func (a *app) labNarrowCmd(name *string) *cobra.Command {
	nodes := completeLabNodes(name)
	return &cobra.Command{Use: "narrow NODE BYTES", Short: "Drop packets above a size on a node's underlay link",
		Args: exactly("NODE", "BYTES"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
			if len(args) > 0 {
				return []string{"1300", "1500"}, cobra.ShellCompDirectiveNoFileComp
			}
			return nodes(cmd, args, prefix)
		},
		RunE: func(_ *cobra.Command, args []string) error {
			octets, err := strconv.Atoi(args[1])
			if err != nil {
				return usagef("%q is not a number of bytes", args[1])
			}
			l, err := lab.Open(*name)
			if err != nil {
				return err
			}
			return l.Narrow(args[0], octets)
		}}
}

func (a *app) labLoadCmd(name *string) *cobra.Command {
	return &cobra.Command{Use: "load", Short: "Load images on all nodes of a lab", Args: exactly(),
		Long: `Read an archive of "docker save" or "podman save" from standard input, and load its images on all nodes.
Nodes that you start or add later get them too. Use this instead of pulling, because a lab cannot
reach the internet. The lab must have been started with --containerd.`,
		Example: "  swarmnet lab load <nginx.tar",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if isTerminal(a.stdin) {
				return usagef("expected an image archive on standard input, for example from `docker save IMAGE`")
			}
			l, err := lab.Open(*name)
			if err != nil {
				return err
			}
			out, err := l.Load(cmd.Context(), a.stdin)
			fmt.Fprint(a.stdout, out)
			return err
		}}
}

func (a *app) labUpCmd(name *string) *cobra.Command {
	var c lab.Config
	var homes []string
	cmd := &cobra.Command{Use: "up [FLAGS] [-- CLUSTER-INIT-FLAGS…]", DisableFlagsInUseLine: true, Short: "Start a lab and wait until its cluster has formed", RunE: func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
			return fmt.Errorf("%q is not a flag of `cluster init`: use --managers, --workers or --name", args[0])
		}
		if cmd.Flags().Changed("managers") && c.Managers == 0 {
			return usagef("a lab needs at least one manager")
		}
		if !cmd.Flags().Changed("managers") {
			c.Managers = 0 // homes may lower the default
		}
		for _, text := range homes {
			h, err := lab.ParseHome(text)
			if err != nil {
				return usageError{err}
			}
			c.Homes = append(c.Homes, h)
		}
		c.Name, c.InitArgs = *name, args
		c.Progress = func(s string) { fmt.Fprintln(a.stdout, s) }
		l, err := lab.Up(cmd.Context(), c)
		if err != nil {
			return err
		}
		return a.showFormed(cmd.Context(), l, c)
	}}
	cmd.Flags().IntVar(&c.Managers, "managers", 3, "number of managers")
	cmd.Flags().IntVar(&c.Workers, "workers", 0, "number of workers")
	cmd.Flags().BoolVar(&c.IPv6, "ipv6", false, "add IPv6 addresses to the underlay, and let the cluster use them")
	cmd.Flags().BoolVar(&c.IPv6Only, "ipv6-only", false, "give the underlay only IPv6 addresses")
	cmd.Flags().StringSliceVar(&c.NAT, "nat", nil, "put all nodes behind 1:1 NAT, or with --nat=n2,n3 only those")
	cmd.Flags().Lookup("nat").NoOptDefVal = lab.AllNodes
	cmd.Flags().StringArrayVar(&homes, "home", nil,
		"put workers behind a home router: n4,n5; add :random for random ports, :pppoe for MTU 1492 (repeatable)")
	cmd.Flags().BoolVar(&c.Cloud, "cloud", false, "give the nodes private /32 addresses behind 1:1 NAT, as in a cloud")
	cmd.Flags().DurationVar(&c.Line.RoundTrip, "round-trip", 0, "delay the lines of the homes and of the other workers")
	cmd.Flags().StringVar(&c.Balancer, "balancer", "", "load balancer of every daemon: auto, ipvs or nft")
	cmd.Flags().BoolVar(&c.Containerd, "containerd", false,
		"run containerd on every node, with the image "+lab.WhoamiImage+" (needs root)")
	cmd.Flags().BoolVar(&c.Disks, "disks", false,
		"give each node a disk that loses unsynced data when the node is killed (needs root)")
	cmd.Flags().BoolVar(&c.NoCluster, "no-cluster", false, "boot the nodes without starting daemons")
	return cmd
}

func (a *app) showFormed(ctx context.Context, l *lab.Lab, c lab.Config) error {
	if c.NoCluster {
		fmt.Fprintf(a.stdout, "the lab %s is up, without a cluster\n", l.Name)
		return nil
	}
	out, err := l.Swarmnet(ctx, "n1", "node", "ls")
	if err != nil {
		return err
	}
	fmt.Fprintf(a.stdout, "%s\nthe lab %s is up: try `%s`\n", out, l.Name, lab.CommandLine(l.Name, "exec n1 -- swarmnet node ls"))
	return nil
}

func (a *app) labDownCmd(name *string) *cobra.Command {
	var all bool
	cmd := &cobra.Command{Use: "down", Short: "Stop a lab and remove everything that belongs to it", Args: exactly(), RunE: func(*cobra.Command, []string) error {
		names := []string{*name}
		if all {
			var err error
			if names, err = lab.Names(); err != nil {
				return err
			}
		}
		for _, n := range names {
			if err := lab.Down(n); err != nil {
				return err
			}
		}
		return nil
	}}
	cmd.Flags().BoolVar(&all, "all", false, "all labs of this user")
	return cmd
}

func (a *app) labLsCmd() *cobra.Command {
	type row struct{ Name, Status, Nodes string }
	return lsCmd(a, lister[row, row]{
		short: "List this user's labs", quiet: func(r row) string { return r.Name },
		columns: []column[row]{{"NAME", "Name"}, {"STATUS", "Status"}, {"NODES", "Nodes"}},
		list: func(context.Context, listFlags) ([]row, error) {
			names, err := lab.Names()
			rows := make([]row, 0, len(names))
			for _, n := range names {
				r := row{Name: n, Status: "dead"}
				if l, err := lab.Open(n); err == nil {
					if nodes, err := l.Nodes(); err == nil {
						r.Status, r.Nodes = "up", fmt.Sprint(len(nodes)-1)
					}
				}
				rows = append(rows, r)
			}
			return rows, err
		},
		row: func(r row, _ bool) row { return r },
	})
}

func (a *app) labStatusCmd(name *string) *cobra.Command {
	type row struct{ Name, Address, Power, Link, Daemon string }
	var under *lab.Lab
	cmd := lsCmd(a, lister[lab.NodeStatus, row]{
		short: "Show a lab's nodes", quiet: func(r row) string { return r.Name },
		columns: []column[row]{{"NODE", "Name"}, {"ADDRESS", "Address"}, {"POWER", "Power"}, {"LINK", "Link"}, {"DAEMON", "Daemon"}},
		list: func(context.Context, listFlags) ([]lab.NodeStatus, error) {
			l, err := lab.Open(*name)
			if err != nil {
				return nil, err
			}
			under = l
			return l.Nodes()
		},
		row: func(n lab.NodeStatus, _ bool) row {
			r := row{Name: n.Name, Address: under.Addr(n.Name).String(), Power: "off", Link: "up"}
			if home, addr := under.HomeOf(n.Name); home != "" {
				r.Address = addr.String() + " in " + home
			}
			if n.On {
				r.Power = "on"
			} else if n.Disk {
				r.Power = "off, unsynced data lost"
			}
			if n.Cut {
				r.Link = "cut"
			} else if n.CutFrom != "" {
				r.Link = "cut from " + n.CutFrom
			}
			switch {
			case n.Daemon.PID != 0:
				r.Daemon = "running"
			case n.Daemon.Last != "" && n.On:
				r.Daemon = "ended: " + n.Daemon.Last
			}
			return r
		},
	})
	cmd.Use, cmd.Aliases = "status", nil
	return cmd
}

func (a *app) labExecCmd(name *string) *cobra.Command {
	cmd := &cobra.Command{Use: "exec [FLAGS] NODE -- CMD [ARG…]", DisableFlagsInUseLine: true, Short: "Run a command on a node", Args: atLeast("NODE", "CMD"), ValidArgsFunction: completeLabNodes(name), RunE: func(cmd *cobra.Command, args []string) error {
		node, argv := args[0], args[1:]
		if argv[0] == "--" { // cobra keeps "--" because flags after NODE are not parsed
			argv = argv[1:]
		}
		if len(argv) == 0 {
			return usagef("`%s` needs a command after --", cmd.CommandPath())
		}
		l, err := lab.Open(*name)
		if err != nil {
			return exitError{err, 125}
		}
		signals := make(chan os.Signal, 8)
		signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT)
		defer signal.Stop(signals)
		// An interrupt ends the command's context. Here it is passed on to the remote command instead.
		code, err := l.Exec(context.WithoutCancel(cmd.Context()), lab.Command{
			Node: node, Argv: argv, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr, Signals: signals,
		})
		var fail *lab.ExecError
		switch {
		case errors.As(err, &fail):
			return exitError{fail, fail.Code}
		case err != nil:
			return err
		case code != 0:
			return exitStatus(code)
		}
		return nil
	}}
	cmd.Flags().SetInterspersed(false)
	return cmd
}

func (a *app) labAddCmd(name *string) *cobra.Command {
	var manager bool
	cmd := &cobra.Command{Use: "add", Short: "Boot one more node and join it to the cluster", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		l, err := lab.Open(*name)
		if err != nil {
			return err
		}
		node, err := l.Add(cmd.Context(), manager)
		if err == nil {
			fmt.Fprintln(a.stdout, node)
		}
		return err
	}}
	cmd.Flags().BoolVar(&manager, "manager", false, "join as a manager")
	return cmd
}

func (a *app) labDemoCmd(name *string) *cobra.Command {
	var c demo.Config
	cmd := &cobra.Command{Use: "demo", Short: "Show a cluster, a service, a published port and the loss of a node", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		c.Name = *name
		if !cmd.Flags().Changed("name") {
			c.Name = "demo"
		}
		return demo.Run(cmd.Context(), a.stdout, c)
	}}
	cmd.Flags().StringVar(&c.Balancer, "balancer", "", "load balancer of every daemon: auto, ipvs or nft")
	cmd.Flags().BoolVar(&c.IPv6, "ipv6", false, "use IPv6, also in the underlay")
	cmd.Flags().BoolVar(&c.Keep, "keep", false, "keep the lab running afterwards")
	cmd.Flags().BoolVar(&c.Short, "short", false, "use one manager and two workers, and kill no node")
	return cmd
}

func completeLabNodes(name *string) cobra.CompletionFunc {
	return func(_ *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		l, err := lab.Open(*name)
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		nodes, _ := l.Nodes() //nolint:errcheck // without nodes there are no completions
		var out []string
		for _, n := range nodes {
			if strings.HasPrefix(n.Name, prefix) {
				out = append(out, n.Name)
			}
		}
		return out, cobra.ShellCompDirectiveNoFileComp
	}
}

// labDashboardCmd passes a listener of this machine to `swarmnet dashboard` on a node, because no route leads there.
func (a *app) labDashboardCmd(name *string) *cobra.Command {
	cmd := &cobra.Command{Use: "dashboard [NODE]", Short: "Show the lab's cluster in a browser of this machine",
		Long: `Serve the page of "swarmnet dashboard" on this machine's loopback, and print its address. The data
comes from any manager that can serve, or only from the manager NODE.`,
		Example: "  swarmnet lab dashboard",
		Args:    atMost("NODE"), ValidArgsFunction: completeLabNodes(name),
	}
	listen := dashboardListener(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if node := os.Getenv(lab.NodeEnv); node != "" {
			return fmt.Errorf("no browser reaches the loopback of %s: run `%s` outside the node's shell",
				node, lab.CommandLine(*name, "dashboard"))
		}
		l, err := lab.Open(*name)
		if err != nil {
			return err
		}
		listener, err := listen()
		if err != nil {
			return err
		}
		defer listener.Close()
		socket, err := listener.File()
		if err != nil {
			return err
		}
		defer socket.Close()
		node, argv, done := l.AsClient(cmd.Context(), "dashboard", args...)
		defer done()
		code, err := l.RunTo(cmd.Context(), a.stdout, a.stderr, lab.Command{
			Node: node, Stdin: socket, Argv: append(argv, "dashboard", "--no-open", "--listen-stdin"),
		})
		switch {
		case cmd.Context().Err() != nil: // an interrupt is the normal end
			return nil
		case code != 0:
			return exitStatus(code)
		}
		return err
	}
	return cmd
}
