//go:build linux && !client

package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
	"github.com/swarmnet/swarmnet/internal/lab"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// clientOnly is set in the build for macOS and Windows, and with the build tag client.
const clientOnly = false

// hostCmds returns the commands that need Linux.
func (a *app) hostCmds() builders {
	return builders{"daemon": a.daemonCmd, "lab": a.labCmd, "probe": a.probeCmd, "whoami": a.whoamiCmd}
}

func examineWithoutDaemon(ctx context.Context, dataDir, socket string, why error) (found []*pb.Finding, _ error) {
	cfg := daemon.Config{DataDir: dataDir, RunDir: filepath.Dir(socket), SocketPath: socket}
	for _, f := range daemon.Doctor(ctx, cfg, why.Error(), daemon.RunningFacts{}) {
		found = append(found, &pb.Finding{Check: f.Check, Verdict: string(f.Verdict), Found: f.Found, Cure: f.Cure})
	}
	return found, nil
}

// withLabAdvice replaces the error about a missing daemon if the user runs a lab instead.
func withLabAdvice(host string, err error) error {
	_, noSocket := os.Stat(strings.TrimPrefix(host, "unix://"))
	insideLab := os.Getenv(lab.NodeEnv) != ""
	if host != client.DefaultHost || !errors.Is(noSocket, fs.ErrNotExist) || insideLab {
		return err
	}
	names, _ := lab.Names() // without them, the first error stands
	for _, name := range append([]string{lab.DefaultName}, names...) {
		if _, down := lab.Open(name); down == nil {
			return fmt.Errorf("cannot reach the daemon at %s: for your lab, put `%s` before the command",
				strings.TrimPrefix(host, "unix://"), lab.CommandLine(name, "exec n1 --"))
		}
	}
	return err
}
