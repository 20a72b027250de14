//go:build linux && !client

package cli

import (
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/cmd/internal/daemon"
)

// workloadDefaults are the daemon's flags for all workloads of its node.
type workloadDefaults struct {
	capAdd, capDrop, ulimits []string
	noNewPrivileges          bool
}

func (f *workloadDefaults) add(fl *pflag.FlagSet) {
	fl.StringSliceVar(&f.capDrop, "default-cap-drop", nil,
		"capability to drop from workloads by default, or ALL; repeatable")
	fl.StringSliceVar(&f.capAdd, "default-cap-add", nil,
		"capability that workloads keep despite --default-cap-drop ALL; repeatable")
	fl.StringArrayVar(&f.ulimits, "default-ulimit", nil,
		"NAME=SOFT[:HARD] for workloads that do not set it; repeatable (default nofile=65536:524288)")
	fl.BoolVar(&f.noNewPrivileges, "no-new-privileges", false,
		"setuid programs gain no privileges in workloads, unless their --security-opt says otherwise")
}

func (f *workloadDefaults) apply(c *daemon.Config) error {
	c.Privileges.NoNewPrivileges = &f.noNewPrivileges
	if err := specflags.EditCapabilities(&c.Privileges, "default-", f.capAdd, f.capDrop); err != nil {
		return err
	}
	return specflags.PutUlimits(&c.Ulimits, "default-ulimit", f.ulimits)
}
