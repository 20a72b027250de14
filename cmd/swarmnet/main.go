//go:build linux && !client

// Command swarmnet is the daemon, the admin CLI and the lab.
package main

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/swarmnet/swarmnet/agent/executor/process"
	"github.com/swarmnet/swarmnet/client/plugins/cniplugin"
	"github.com/swarmnet/swarmnet/client/plugins/netavark"
	"github.com/swarmnet/swarmnet/cmd/internal/cli"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/linux/keeper"
	"github.com/swarmnet/swarmnet/internal/linux/pause"
	"github.com/swarmnet/swarmnet/overlay/kernel/wireguard"
)

func main() {
	switch filepath.Base(os.Args[0]) {
	case cniplugin.Name:
		os.Exit(cniplugin.Main())
	case netavark.Name:
		os.Exit(netavark.Main(os.Args[1:], os.Stdin, os.Stdout))
	}
	os.Exit(run(context.Background(), os.Args, os.Stdin, os.Stdout, os.Stderr))
}

// run runs the binary in one of its roles: the shim that holds the process of a task, wireguard-go, the keeper of the
// daemon's sockets, the guard of a pause, a process of the lab, or a command of the user.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	if len(args) > 1 && args[1] == "shim" {
		return process.ShimMain(args[2:])
	}
	if len(args) > 1 && args[1] == wireguard.Command {
		return wireguard.Main(args[2:], stderr)
	}
	if len(args) > 1 && args[1] == keeper.Arg {
		return keeper.Main(args[2:], stderr)
	}
	if len(args) == 3 && args[1] == pause.Arg {
		return pause.Main(args[2], stdin, stdout, stderr)
	}
	if code, ours := lab.Main(args[1:]); ours {
		return code
	}
	return cli.Run(ctx, args[1:], stdin, stdout, stderr)
}
