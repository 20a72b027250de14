// This program starts HAProxy, and keeps its servers equal to the live backends of a service.
//
// Run it on the service's network, in a directory with haproxy.cfg and a read-only admin certificate:
//
//	swarmnet service create --name web --network app --drain-delay 2s nginx:alpine
//	swarmnet service create --name proxy --network app --publish 80:80 --constraint node.hostname==n1 \
//		--env SWARMNET_HOST=192.0.2.1:4747,192.0.2.2:4747,192.0.2.3:4747 --env SWARMNET_CERT_PATH=admin \
//		--workdir /srv/proxy -- /srv/proxy/haproxy-backends web app 80
//
// The drain delay keeps an old task running until HAProxy has been reloaded without it.
package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"

	"github.com/swarmnet/swarmnet/client"
)

func main() {
	if len(os.Args) != 4 {
		fmt.Fprintln(os.Stderr, "usage: haproxy-backends SERVICE NETWORK PORT")
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, run(context.Background(), os.Args[1], os.Args[2], os.Args[3]))
	os.Exit(1)
}

func run(ctx context.Context, service, network, port string) error {
	c, err := client.Dial(ctx, client.Config{}) // $SWARMNET_HOST and $SWARMNET_CERT_PATH, like the command line
	if err != nil {
		return err
	}
	defer c.Close()
	var oldPIDs []string
	return c.WatchBackends(ctx, service, func(backends []client.Backend) error {
		config := "backend tasks\n"
		for _, b := range backends {
			if addrs := b.Addrs[network]; len(addrs) > 0 {
				config += fmt.Sprintf("  server %s %s\n", b.Task, net.JoinHostPort(addrs[0].String(), port))
			}
		}
		if err := os.WriteFile("backends.cfg", []byte(config), 0o644); err != nil {
			return err
		}
		oldPIDs, err = startHAProxy(oldPIDs)
		return err
	})
}

// startHAProxy starts a process that takes over the sockets of the old one, which finishes its requests and exits.
func startHAProxy(oldPIDs []string) (pids []string, err error) {
	cmd := exec.Command("haproxy", "-D", "-p", "haproxy.pid", "-f", "haproxy.cfg", "-f", "backends.cfg")
	if len(oldPIDs) > 0 {
		cmd.Args = append(append(cmd.Args, "-x", "haproxy.sock", "-sf"), oldPIDs...)
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return nil, fmt.Errorf("cannot start HAProxy: %w", err)
	}
	text, err := os.ReadFile("haproxy.pid")
	return strings.Fields(string(text)), err
}
