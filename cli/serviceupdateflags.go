package cli

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/parse"
)

// addUpdate adds the flags that edit lists.
func (f *serviceFlags) addUpdate(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringArrayVar(&f.env, "env-add", nil, "KEY=VALUE variable to set; repeatable")
	fl.StringArrayVar(&f.envRm, "env-rm", nil, "KEY of a variable to remove; repeatable")
	fl.StringArrayVar(&f.labels, "label-add", nil, "KEY=VALUE label of the service to set; repeatable")
	fl.StringArrayVar(&f.labelRm, "label-rm", nil, "KEY of a label of the service to remove; repeatable")
	fl.StringArrayVar(&f.taskLabels, "container-label-add", nil, "KEY=VALUE label of the tasks to set; repeatable")
	fl.StringArrayVar(&f.taskLabelRm, "container-label-rm", nil, "KEY of a label of the tasks to remove; repeatable")
	fl.StringArrayVar(&f.hosts, "host-add", nil, "NAME:ADDRESS to add to the hosts file; repeatable")
	fl.StringArrayVar(&f.hostRm, "host-rm", nil, "NAME:ADDRESS to remove from the hosts file; repeatable")
	fl.StringArrayVar(&f.constraints, "constraint-add", nil, "constraint to add; repeatable")
	fl.StringArrayVar(&f.constraintRm, "constraint-rm", nil, "constraint to remove; repeatable")
	fl.StringArrayVar(&f.publish, "publish-add", nil, "port to publish; repeatable")
	fl.StringArrayVar(&f.publishRm, "publish-rm", nil, "TARGET[/PROTO] of a port to unpublish; repeatable")
	fl.StringArrayVar(&f.networks, "network-add", nil, "network to join: NETWORK[,alias=NAME…]; repeatable")
	fl.StringArrayVar(&f.networkRm, "network-rm", nil, "network to leave; repeatable")
	f.confine.addUpdate(fl)
	f.policy.addUpdate(fl)
	fl.BoolVar(&f.force, "force", false, "replace the tasks even if nothing has changed")
}

// checkRollbackAlone returns an error if service update has --rollback and a change, too.
func checkRollbackAlone(cmd *cobra.Command, args []string) (err error) {
	if len(args) > 1 {
		return usagef("--rollback takes no COMMAND: it restores the previous one")
	}
	var waiting cobra.Command
	new(waitFlags).add(&waiting)
	cmd.LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && f.Name != "rollback" && waiting.Flags().Lookup(f.Name) == nil {
			err = usagef("--rollback does not go with --%s: it restores all previous settings", f.Name)
		}
	})
	return err
}

func (f *serviceFlags) applyUpdate(s *swarmnet.ServiceSpec, command []string) error {
	if len(command) > 0 {
		s.Task.Command = command
	}
	if f.force {
		s.Task.ForceUpdate++
	}
	env, err := parse.Env(append(slices.Clone(s.Task.Env), f.env...), os.LookupEnv)
	if err != nil {
		return err
	}
	s.Task.Env = slices.DeleteFunc(env, func(kv string) bool {
		k, _, _ := strings.Cut(kv, "=")
		return slices.Contains(f.envRm, k)
	})
	labels, err := parse.Labels("label-add", f.labels)
	if err != nil {
		return err
	}
	s.Labels = editLabels(s.Labels, labels, f.labelRm)
	if labels, err = parse.Labels("container-label-add", f.taskLabels); err != nil {
		return err
	}
	s.Task.Labels = editLabels(s.Task.Labels, labels, f.taskLabelRm)
	if s.Task.Hosts, err = f.editHosts(s.Task.Hosts); err != nil {
		return err
	}
	for _, rm := range f.constraintRm {
		if !slices.Contains(s.Task.Placement.Constraints, rm) {
			return fmt.Errorf("--constraint-rm %q: the service has no such constraint, it has %q", rm, s.Task.Placement.Constraints)
		}
	}
	cons := slices.DeleteFunc(slices.Clone(s.Task.Placement.Constraints), func(c string) bool { return slices.Contains(f.constraintRm, c) })
	s.Task.Placement.Constraints = append(cons, f.constraints...)
	return f.editPorts(s)
}

// editHosts removes the entries of --host-rm from the hosts file and adds those of --host-add.
func (f *serviceFlags) editHosts(hosts []swarmnet.HostEntry) ([]swarmnet.HostEntry, error) {
	hosts = slices.Clone(hosts)
	for _, rm := range f.hostRm {
		gone, err := parse.Host("host-rm", rm)
		if err != nil {
			return nil, err
		}
		before := len(hosts)
		if hosts = slices.DeleteFunc(hosts, func(h swarmnet.HostEntry) bool { return h == gone }); len(hosts) == before {
			return nil, fmt.Errorf("--host-rm %q: the service has no such entry", rm)
		}
	}
	for _, add := range f.hosts {
		h, err := parse.Host("host-add", add)
		if err != nil {
			return nil, err
		}
		hosts = append(hosts, h)
	}
	return hosts, nil
}

// editPorts removes the ports of --publish-rm from a spec and adds those of --publish-add.
func (f *serviceFlags) editPorts(s *swarmnet.ServiceSpec) error {
	ports := slices.Clone(s.Ports)
	for _, rm := range f.publishRm {
		gone, err := parse.Publish(rm)
		if err != nil {
			return fmt.Errorf("--publish-rm: %w", err)
		}
		before := len(ports)
		targets := map[swarmnet.PortSpec]bool{}
		for _, p := range gone {
			targets[parse.Target(p)] = true
		}
		ports = slices.DeleteFunc(ports, func(p swarmnet.PortSpec) bool { return targets[parse.Target(p)] })
		if len(ports) == before {
			return fmt.Errorf("--publish-rm %q: the service does not publish it", rm)
		}
	}
	added, err := parse.AllPublish(f.publish)
	if err != nil {
		return err
	}
	s.Ports = append(ports, added...)
	return nil
}
