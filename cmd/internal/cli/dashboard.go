package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/dashboard"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const defaultDashboardAddr = "127.0.0.1:9748"

func (a *app) dashboardCmd() *cobra.Command {
	var noOpen, inherit bool
	cmd := &cobra.Command{Use: "dashboard", Short: "Open a web dashboard of the cluster", Args: exactly(),
		Long: `Serve a read-only page with the nodes, services, tasks, networks and events of the cluster, until
interrupted. Run it on a manager, or anywhere with --host and an admin certificate. It prints the
page's address, and opens it on a desktop. The address contains a secret, because other users of
this host can reach the port, too.`,
		Example: `  swarmnet dashboard
  swarmnet --host 192.0.2.1:4747 --cert-path admin dashboard`,
	}
	listen := dashboardListener(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		var l net.Listener
		if inherit {
			l, err = net.FileListener(os.Stdin)
		} else {
			l, err = listen()
		}
		if err != nil {
			return err
		}
		defer l.Close()
		return a.serveDashboard(cmd.Context(), l, !noOpen)
	}
	cmd.Flags().BoolVar(&noOpen, "no-open", false, "only print the address")
	cmd.Flags().BoolVar(&inherit, "listen-stdin", false, "standard input is the listening socket")
	cmd.Flags().Lookup("listen-stdin").Hidden = true // for `lab dashboard`
	return cmd
}

// dashboardListener adds the flag --addr, and returns the function that listens there.
func dashboardListener(cmd *cobra.Command) func() (*net.TCPListener, error) {
	flag := cmd.Flags().String("addr", "",
		"loopback ADDRESS:PORT of the page (default "+defaultDashboardAddr+", or a free port if that is in use)")
	return func() (*net.TCPListener, error) {
		addr, err := netip.ParseAddrPort(cmp.Or(*flag, defaultDashboardAddr))
		if err != nil || !addr.Addr().IsLoopback() {
			return nil, usagef("--addr %q: expected a loopback ADDRESS:PORT: for other hosts, use `ssh -L` or "+
				"`swarmnet daemon --web-addr`", *flag)
		}
		l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr))
		if err != nil && *flag == "" {
			l, err = net.ListenTCP("tcp", &net.TCPAddr{IP: addr.Addr().AsSlice()})
		}
		if err != nil {
			return nil, fmt.Errorf("cannot listen on %s (%w): choose another --addr", addr, errors.Unwrap(err))
		}
		return l, nil
	}
}

func (a *app) serveDashboard(ctx context.Context, l net.Listener, open bool) error {
	conn, err := a.dial(ctx)
	if err != nil {
		return err
	}
	if _, err := pb.NewControlClient(conn).GetCluster(wire.AcceptOld(ctx), &pb.GetClusterRequest{}); err != nil {
		return err
	}
	secret := strings.ToLower(rand.Text())
	url := fmt.Sprintf("http://%s/%s/", l.Addr(), secret)
	fmt.Fprintln(a.stdout, url)
	fmt.Fprintln(a.stderr, "Open this address in a browser. Ctrl-C stops the dashboard.")
	if open && os.Geteuid() != 0 && os.Getenv("DISPLAY")+os.Getenv("WAYLAND_DISPLAY") != "" { // no browser as root
		go exec.Command("xdg-open", url).Run() //nolint:errcheck // the user has the address
	}
	return dashboard.Serve(ctx, l, dashboard.Config{Conn: conn, Secret: secret, Logger: slog.New(slog.DiscardHandler)})
}
