package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/ownlabels"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// settingFlags are the flags of `network update` for a network's settings.
type settingFlags struct {
	given                                 func(flag string) bool
	encrypted, internal, attachable, ipv6 bool
	opts, labelAdd, labelRm               []string
}

func (f *settingFlags) add(a *app, cmd *cobra.Command) {
	fl := cmd.Flags()
	f.given = fl.Changed
	fl.BoolVar(&f.encrypted, "encrypted", false, "encrypt the traffic between nodes with WireGuard; =false undoes it")
	fl.BoolVar(&f.internal, "internal", false, "block access to other networks; =false allows it")
	fl.BoolVar(&f.attachable, "attachable", false, "allow standalone containers to attach; =false admits no more")
	fl.BoolVar(&f.ipv6, "ipv6", false, "add IPv6: the subnet of --subnet-add, or one of unique local addresses")
	fl.StringArrayVarP(&f.opts, "opt", "o", nil, "mtu=BYTES, or mtu= for the largest that fits")
	fl.StringArrayVar(&f.labelAdd, "label-add", nil, "KEY=VALUE to set")
	fl.StringArrayVar(&f.labelRm, "label-rm", nil, "KEY to remove")
	a.mustCompleteFlag(cmd, "opt", cobra.FixedCompletions([]string{model.OptionMTU + "="},
		cobra.ShellCompDirectiveNoFileComp|cobra.ShellCompDirectiveNoSpace))
}

func (f *settingFlags) any() bool {
	return slices.ContainsFunc([]string{"encrypted", "internal", "attachable", "ipv6", "opt", "label-add", "label-rm"}, f.given)
}

// apply copies the flags that were given to a spec.
func (f *settingFlags) apply(s *model.NetworkSpec) error {
	if f.given("encrypted") {
		s.Encrypted = f.encrypted
	}
	if f.given("internal") {
		s.Internal = f.internal
	}
	if f.given("attachable") {
		s.Attachable = f.attachable
	}
	if f.given("ipv6") {
		s.IPv6 = f.ipv6
	}
	if err := f.applyOptions(s); err != nil {
		return usageError{err}
	}
	added, err := parse.Labels("label-add", f.labelAdd)
	if err != nil {
		return usageError{err}
	}
	if err := ownlabels.Network.Check(added, s.Labels); err != nil {
		return usageError{err}
	}
	s.Labels, err = editLabels(s.Labels, added, f.labelRm)
	return err
}

// areMetBy reports whether a network has the settings that the nodes had to follow. Labels need no node.
func (f *settingFlags) areMetBy(n model.Network) bool {
	want := n.Spec
	_ = f.applyOptions(&want) // apply has accepted them
	has := func(flag string, asked, is bool) bool { return !f.given(flag) || asked == is }
	return has("encrypted", f.encrypted, n.Spec.Encrypted) && has("encrypted", f.encrypted, n.Encrypted) &&
		has("internal", f.internal, n.Spec.Internal) && has("attachable", f.attachable, n.Spec.Attachable) &&
		maps.Equal(want.Options, n.Spec.Options)
}

func (f *settingFlags) applyOptions(s *model.NetworkSpec) error {
	given, err := parse.Labels("opt", f.opts)
	if err != nil {
		return err
	}
	options := map[string]string{}
	maps.Copy(options, s.Options)
	if value, ok := given[model.OptionMTU]; ok && value == "" {
		delete(given, model.OptionMTU)
		delete(options, model.OptionMTU)
	}
	d, _ := driver.Find(s.Driver)
	if given, err = d.WithoutRequired().Normalise(given); err != nil {
		return err
	}
	if _, ok := given[model.OptionEncrypted]; ok {
		return fmt.Errorf("--opt %s: use --encrypted or --encrypted=false", model.OptionEncrypted)
	}
	maps.Copy(options, given)
	s.Options = options
	return nil
}

// checkPlainText refuses --encrypted=false if the network would stay encrypted.
func (a *app) checkPlainText(ctx context.Context, f *settingFlags, n ops.Network) error {
	if !f.given("encrypted") || f.encrypted || n.Local || n.Spec.LAN {
		return nil
	}
	control, err := a.control(ctx)
	if err != nil {
		return err
	}
	c, err := control.GetCluster(ctx, &pb.GetClusterRequest{})
	if c.GetSpec().GetEncryption().GetAll() {
		return fmt.Errorf("network %s stays encrypted while the cluster has --encrypt-all", n.Spec.Name)
	}
	return err
}
