package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) dialStdioCmd() *cobra.Command {
	return &cobra.Command{Use: "dial-stdio", Short: "Connect standard input and output to Docker's API",
		Long: `Connect standard input and output to docker.sock in the directory of the daemon's socket. As the
forced command of an SSH key, it serves DOCKER_HOST=ssh://HOST on a host without the docker CLI.`,
		Example: "  swarmnet system dial-stdio </dev/null",
		Args:    exactly(), ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, _ []string) error {
			socket, ok := strings.CutPrefix(a.host, "unix://")
			if !ok {
				return usagef("--host %s: expected the socket of a daemon on this host", a.host)
			}
			addr := &net.UnixAddr{Name: filepath.Join(filepath.Dir(socket), "docker.sock")}
			conn, err := net.DialUnix("unix", nil, addr)
			if err != nil {
				return fmt.Errorf("cannot reach Docker's API: %w", err)
			}
			defer conn.Close()
			defer context.AfterFunc(cmd.Context(), func() { conn.Close() })()
			go func() { // the other direction reports a broken connection
				_, _ = io.Copy(conn, a.stdin)
				_ = conn.CloseWrite()
			}()
			_, err = io.Copy(a.stdout, conn)
			return err
		}}
}
