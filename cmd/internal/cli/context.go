package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/util/textfile"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// savedContext is a saved connection.
type savedContext struct {
	Name, Host, CertPath string
	Current              bool
}

// contexts begins with the default one, which is not stored.
type contexts []savedContext

const defaultContext = "default"

func contextsFile() (string, error) {
	dir, err := os.UserConfigDir()
	return filepath.Join(dir, "swarmnet", "contexts.json"), err
}

func loadContexts(context.Context, listFlags) ([]savedContext, error) {
	var saved contexts
	path, homeless := contextsFile()
	if _, err := os.Stat(path); homeless == nil && err == nil {
		text, err := textfile.Read(path)
		if err == nil {
			err = json.Unmarshal([]byte(text), &saved)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot read the contexts in %s: %w", path, err)
		}
	}
	_, err := saved.find("")
	return append(contexts{{Name: defaultContext, Host: client.DefaultHost, Current: err != nil}}, saved...), nil
}

// find returns the index of a context, or for "" that of the current one.
func (all contexts) find(name string) (int, error) {
	i := slices.IndexFunc(all, func(c savedContext) bool { return c.Name == name || name == "" && c.Current })
	if i < 0 {
		return 0, fmt.Errorf("there is no context %q: see `swarmnet context ls`", name)
	}
	return i, nil
}

// applyContext sets the connection from --context. Without that, --host and SWARMNET_HOST, it takes SWARMNET_CONTEXT or
// the current context.
func (a *app) applyContext(cmd *cobra.Command) error {
	flags := cmd.Root().PersistentFlags()
	name, noun := flags.Lookup("context").Value.String(), strings.Fields(cmd.CommandPath() + " help")[1]
	switch ofHost := a.hostCmds()[noun] != nil || noun == "context" || cmd.Name() == "dial-stdio"; {
	case flags.Changed("context") && (name == "" || ofHost || flags.Changed("host")):
		return usagef("--context needs a name, and goes neither with --host nor with commands for this machine")
	case name == "" && (ofHost || flags.Changed("host") || os.Getenv("SWARMNET_HOST") != ""):
		return nil
	}
	name = cmp.Or(name, os.Getenv("SWARMNET_CONTEXT"))
	if name == defaultContext {
		a.host = client.DefaultHost
		return nil
	}
	all, err := loadContexts(cmd.Context(), listFlags{})
	i, unknown := contexts(all).find(name)
	if err = cmp.Or(err, unknown); err != nil {
		return err
	}
	a.host = all[i].Host
	if !flags.Changed("cert-path") {
		a.certPath = all[i].CertPath
	}
	return nil
}

func completeContexts() cobra.CompletionFunc {
	return completeListed(loadContexts, func(c savedContext) string { return c.Name })
}

func (a *app) contextCmd() *cobra.Command {
	cmd := group(&cobra.Command{Use: "context", Short: "Manage saved connections to clusters",
		Long: `A context saves --host and --cert-path under a name. A command uses the first of these that is set:
--context or --host, SWARMNET_HOST, SWARMNET_CONTEXT, the current context. The context "default" is
this host's daemon.`,
		Example: "  swarmnet context ls\n  swarmnet --context default service ls",
	})
	cmd.AddCommand(
		&cobra.Command{Use: "create NAME", Short: "Save a connection", Args: exactly("NAME"),
			Long: `Try the connection of --host and --cert-path, and save it. The certificate stays in its directory, so
you can renew it there.`,
			Example: "  swarmnet context create prod --host 192.0.2.1:4747,192.0.2.2:4747 --cert-path admin",
			RunE:    a.editContexts(a.addContext)},
		&cobra.Command{Use: "use NAME", Short: "Set the current context", Args: exactly("NAME"),
			Long:    "Set the context that your commands use from now on, in all terminals.",
			Example: "  swarmnet context use default", ValidArgsFunction: completeContexts(),
			RunE: a.editContexts(a.useContext)},
		&cobra.Command{Use: "rm NAME", Aliases: []string{"remove"}, Short: "Remove a context", Args: exactly("NAME"),
			Long:    "Remove a context that is not the current one. Its certificate stays valid.",
			Example: "  swarmnet context rm prod", ValidArgsFunction: completeContexts(),
			RunE: a.editContexts(removeContext)},
		lsCmd(a, lister[savedContext, savedContext]{
			use: "ls", short: "List the contexts", long: "List the saved connections, and show which one is current.",
			example: "  swarmnet context ls",
			columns: []column[savedContext]{
				{"NAME", "Name"}, {"CURRENT", "Current"}, {"HOST", "Host"}, {"CERTIFICATE", "CertPath"},
			},
			quiet: func(c savedContext) string { return c.Name }, quietText: "names only",
			list: loadContexts, row: func(c savedContext, _ bool) savedContext { return c },
		}))
	return cmd
}

func (a *app) editContexts(edit func(context.Context, contexts, string) (contexts, error),
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		if model.ValidateVolumeName(args[0]) != nil {
			return usagef("%.100q is not a name: expected letters, digits, and after the first also _ . -", args[0])
		}
		all, err := loadContexts(cmd.Context(), listFlags{})
		if err == nil {
			all, err = edit(cmd.Context(), all, args[0])
		}
		path, homeless := contextsFile()
		if err = cmp.Or(err, homeless); err != nil {
			return err
		}
		write := func(w io.Writer) error { return json.NewEncoder(w).Encode(all[1:]) }
		if err := makeDirs(filepath.Dir(path)); err != nil {
			return err
		}
		if err := writeNew(path, write); err != nil {
			return err
		}
		fmt.Fprintln(a.stdout, args[0])
		return nil
	}
}

func (a *app) addContext(ctx context.Context, all contexts, name string) (contexts, error) {
	if _, err := all.find(name); err == nil {
		return nil, fmt.Errorf("context %s exists: remove it first", name)
	}
	if a.host == client.DefaultHost {
		return nil, usagef("a context needs --host, and for managers also --cert-path")
	}
	c := savedContext{Name: name, Host: a.host}
	control, err := a.control(ctx)
	if err == nil && !a.hasNode() {
		if _, err = control.GetCluster(wire.AcceptOld(ctx), &pb.GetClusterRequest{}); err == nil {
			c.CertPath, err = filepath.Abs(a.certPath)
		}
	}
	return append(all, c), err
}

func (a *app) useContext(_ context.Context, all contexts, name string) (contexts, error) {
	chosen, err := all.find(name)
	for i := range all {
		all[i].Current = i == chosen
	}
	for _, variable := range []string{"SWARMNET_HOST", "SWARMNET_CONTEXT"} {
		if os.Getenv(variable) != "" && err == nil {
			a.warn([]string{variable + " is set, and overrides the current context"})
		}
	}
	return all, err
}

func removeContext(_ context.Context, all contexts, name string) (contexts, error) {
	i, err := all.find(name)
	if err == nil && (i == 0 || all[i].Current) {
		err = errors.New("the default context and the current one cannot be removed: see `swarmnet context use`")
	}
	return slices.Delete(all, i, i+1), err
}
