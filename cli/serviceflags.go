package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/parse"
)

// serviceFlags are the flags of service create. Most of them are also flags of service update.
type serviceFlags struct {
	name, mode, endpointMode, hostname, dir, stopSignal     string
	replicas, maxPerNode                                    uint32
	networks, publish, constraints, env, labels, taskLabels []string
	dns, dnsSearch, dnsOptions, hosts                       []string
	user                                                    string
	envFiles                                                []string
	health                                                  healthFlags
	confine                                                 confineFlags
	image                                                   imageFlags
	policy                                                  policyFlags
	grace                                                   time.Duration
	restartAttempts                                         uint32
	restartCondition                                        string
	restartDelay, restartWindow                             time.Duration
	update, rollback                                        rolloutFlags
	force                                                   bool
	envRm, labelRm, constraintRm, publishRm, networkRm      []string
	taskLabelRm, hostRm                                     []string
}

func (f *serviceFlags) add(cmd *cobra.Command) {
	fl := cmd.Flags()
	d := swarmnet.DefaultServiceSpec()
	fl.Uint32Var(&f.replicas, "replicas", d.Replicas, "number of tasks")
	fl.StringVar(&f.endpointMode, "endpoint-mode", "vip", "vip (one virtual address) or dnsrr (the addresses of all tasks)")
	fl.StringVar(&f.hostname, "hostname", "", "hostname inside and on its networks; may contain placeholders such as {{.Task.Slot}}")
	fl.StringVarP(&f.dir, "workdir", "w", "", "working directory of the command")
	fl.StringVar(&f.stopSignal, "stop-signal", "", "signal that stops a task (default SIGTERM)")
	fl.DurationVar(&f.grace, "stop-grace-period", d.Task.StopGracePeriod, "time between the stop signal and SIGKILL")
	fl.Uint32Var(&f.maxPerNode, "replicas-max-per-node", 0, "maximum number of tasks on one node; 0: no limit")
	fl.StringArrayVar(&f.dns, "dns", nil, "name server for names outside the cluster; repeatable")
	fl.StringArrayVar(&f.dnsSearch, "dns-search", nil, "search domain; repeatable")
	fl.StringArrayVar(&f.dnsOptions, "dns-option", nil, "resolver option; repeatable")
	f.health.add(fl)
	f.image.addService(fl)
	fl.StringVarP(&f.user, "user", "u", "", "run as NAME|UID[:GROUP|GID] (default: the image's or the daemon's user)")
	fl.StringArrayVar(&f.envFiles, "env-file", nil, "file with a KEY=VALUE or KEY on each line; repeatable")
	fl.StringVar(&f.restartCondition, "restart-condition", "any", "restart ended tasks: any, on-failure or none")
	fl.DurationVar(&f.restartDelay, "restart-delay", d.Task.Restart.Delay, "time until an ended task is restarted")
	fl.DurationVar(&f.restartWindow, "restart-window", 0, "period for --restart-max-attempts; 0: unlimited")
	fl.Uint32Var(&f.restartAttempts, "restart-max-attempts", 0, "maximum number of restarts; 0: no limit")
	f.update.add(cmd, "update", d.Update)
	f.rollback.add(cmd, "rollback", d.Rollback)
}

// apply copies the flags that were given to a spec. If creating is true, it also copies the defaults of the others.
func (f *serviceFlags) apply(cmd *cobra.Command, creating bool, s *swarmnet.ServiceSpec) error {
	given := func(name string) bool { return creating || cmd.Flags().Changed(name) }
	changed := cmd.Flags().Changed
	var err error
	if changed("replicas") && s.Mode == swarmnet.Global {
		return fmt.Errorf("--replicas goes with a replicated service: a global one has a task on every node")
	}
	if given("replicas") && s.Mode == swarmnet.Replicated {
		s.Replicas = f.replicas
	}
	if given("endpoint-mode") {
		if s.EndpointMode, err = swarmnet.ParseEndpointMode(f.endpointMode); err != nil {
			return fmt.Errorf("--endpoint-mode: %w", err)
		}
	}
	if err := f.policy.apply(s); err != nil {
		return err
	}
	if s.Mode == swarmnet.External {
		return nil
	}
	t := &s.Task
	if given("hostname") {
		t.Hostname = f.hostname
	}
	if given("user") {
		if t.User, err = parse.User(f.user); err != nil {
			return err
		}
	}
	if given("workdir") {
		t.Dir = f.dir
	}
	if given("stop-signal") {
		t.StopSignal = f.stopSignal
	}
	if given("stop-grace-period") {
		t.StopGracePeriod = f.grace
	}
	if given("replicas-max-per-node") {
		t.Placement.MaxPerNode = f.maxPerNode
	}
	if err := f.applyDNS(given, t); err != nil {
		return err
	}
	if err := f.applyRestart(given, t); err != nil {
		return err
	}
	if err := cmp.Or(f.health.apply(t), f.confine.apply(t), f.image.apply(t)); err != nil {
		return err
	}
	if err := f.update.apply(cmd, "update", creating, &s.Update); err != nil {
		return err
	}
	if f.grace < 0 {
		return fmt.Errorf("--stop-grace-period %v cannot be negative", f.grace)
	}
	return f.rollback.apply(cmd, "rollback", creating, &s.Rollback)
}

func (f *serviceFlags) applyDNS(given func(string) bool, t *swarmnet.TaskSpec) (err error) {
	if given("dns") {
		if t.DNS.Servers, err = parse.Addrs("dns", f.dns); err != nil {
			return err
		}
	}
	if given("dns-search") {
		t.DNS.Search = f.dnsSearch
	}
	if given("dns-option") {
		t.DNS.Options = f.dnsOptions
	}
	return nil
}

func (f *serviceFlags) applyRestart(given func(string) bool, t *swarmnet.TaskSpec) (err error) {
	if given("restart-condition") {
		if t.Restart.Condition, err = swarmnet.ParseRestartCondition(f.restartCondition); err != nil {
			return fmt.Errorf("--restart-condition: %w", err)
		}
	}
	if given("restart-delay") {
		t.Restart.Delay = f.restartDelay
	}
	if given("restart-window") {
		t.Restart.Window = f.restartWindow
	}
	if given("restart-max-attempts") {
		t.Restart.MaxAttempts = f.restartAttempts
	}
	if f.restartDelay < 0 || f.restartWindow < 0 {
		return fmt.Errorf("--restart-delay and --restart-window cannot be negative")
	}
	return nil
}

// readEnvFiles puts the lines of --env-file before the variables of the command line, which take precedence.
func (f *serviceFlags) readEnvFiles(notes io.Writer) error {
	var all []string
	for _, name := range f.envFiles {
		lines, err := parse.LinesFile("env-file", name, notes)
		if err != nil {
			return usageError{err}
		}
		all = append(all, lines...)
	}
	f.env = append(all, f.env...)
	return nil
}

// addCreate adds the flags that hold lists. service update has flags with -add and -rm instead.
func (f *serviceFlags) addCreate(cmd *cobra.Command) {
	fl := cmd.Flags()
	fl.StringVar(&f.name, "name", "", "name of the service (default: a generated one)")
	f.confine.addService(fl)
	f.policy.addCreate(fl)
	fl.StringVar(&f.mode, "mode", "replicated", "replicated, global or external")
	fl.StringArrayVar(&f.networks, "network", nil, "network to join: NETWORK[,alias=NAME…], or host; repeatable")
	fl.StringArrayVarP(&f.publish, "publish", "p", nil, "[PUB:]TARGET[/PROTO], or published=,target=,protocol=,mode=ingress|host,ip=; repeatable")
	fl.StringArrayVar(&f.constraints, "constraint", nil, "condition on the nodes for tasks, such as node.labels.zone==a; repeatable")
	fl.StringArrayVarP(&f.env, "env", "e", nil, "KEY=VALUE, or KEY to pass on its value from this environment; repeatable")
	fl.StringArrayVarP(&f.labels, "label", "l", nil, "KEY=VALUE label of the service; repeatable")
	fl.StringArrayVar(&f.taskLabels, "container-label", nil, "KEY=VALUE label of the tasks; repeatable")
	fl.StringArrayVar(&f.hosts, "host", nil, "NAME:ADDRESS or NAME:host-gateway for the hosts file; repeatable (to choose a daemon, put --host before `service`)")
}

func (f *serviceFlags) applyCreate(s *swarmnet.ServiceSpec, command []string) (err error) {
	s.Name = f.name
	s.Task.Command = command
	if s.Mode, err = swarmnet.ParseServiceMode(f.mode); err != nil {
		return fmt.Errorf("--mode: %w", err)
	}
	if s.Networks, err = parse.Attachments(f.networks); err != nil {
		return err
	}
	if s.Ports, err = parse.AllPublish(f.publish); err != nil {
		return err
	}
	if s.Task.Env, err = parse.Env(f.env, os.LookupEnv); err != nil {
		return err
	}
	if s.Labels, err = parse.Labels("label", f.labels); err != nil {
		return err
	}
	if s.Task.Labels, err = parse.Labels("container-label", f.taskLabels); err != nil {
		return err
	}
	for _, h := range f.hosts {
		e, err := parse.Host("host", h)
		if err != nil {
			return err
		}
		s.Task.Hosts = append(s.Task.Hosts, e)
	}
	s.Task.Placement.Constraints = f.constraints
	return nil
}
