package cli

import (
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
)

// registryAuth is the flag --with-registry-auth.
type registryAuth bool

func (r *registryAuth) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar((*bool)(r), "with-registry-auth", false,
		"store your \"docker login\" credentials for the nodes that pull the image; changing them restarts no task")
}

// client returns the operations, which store the user's logins if the flag is set.
func (r registryAuth) client(a *app) ops.Client {
	c := a.ops()
	if r {
		c.Logins = ops.DockerLogins(a.note)
	}
	return c
}
