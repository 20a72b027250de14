//go:build !linux || client

package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const clientOnly = true

func (a *app) hostCmds() builders {
	refuse := func(cmd *cobra.Command, _ []string) error {
		return fmt.Errorf("`%s` needs Linux and the full program: this build is only a client", cmd.CommandPath())
	}
	all := builders{}
	for _, name := range []string{"daemon", "lab", "probe", "whoami"} {
		all[name] = func() *cobra.Command {
			return &cobra.Command{Use: name, Short: "(needs Linux)", DisableFlagParsing: true, RunE: refuse}
		}
	}
	return all
}

func examineWithoutDaemon(_ context.Context, _, _ string, why error) ([]*pb.Finding, error) {
	return nil, why
}

func withLabAdvice(_ string, err error) error { return err }
