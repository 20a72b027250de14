package specflags

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// table returns all rows, with the fields of d. Flags are applied in this order, after those that remove. In a help
// text, a word in backticks becomes the name of the value.
func (d *draft) table(l Lookups) []row {
	return slices.Concat(d.serviceRows(l), d.networkRows(l), d.processRows(l), d.containerRows(l), d.healthRows(),
		d.resourceRows(), d.confinementRows(), d.hostRows(), d.restartRows(), d.placementRows(), d.secretRows(l),
		rolloutRows("update", &d.spec.Update), rolloutRows("rollback", &d.spec.Rollback))
}

func (d *draft) serviceRows(l Lookups) []row {
	s, in := d.spec, &d.sandbox
	return []row{
		{run: "name", service: "name", only: Create, value: plain(&s.Name), sandbox: plain(&in.Name), group: external,
			help:    "name of the service (default: a generated one)",
			runHelp: "name of the container (default: a generated one)"},
		{service: "mode", only: Create, value: enum(&s.Mode, model.ParseServiceMode), group: external,
			help: "replicated, global, replicated-job, global-job or external"},
		{service: "replicas", value: plain(&s.Replicas), help: "number of tasks"},
		{service: "max-concurrent", value: plain(&s.MaxConcurrent),
			help: "number of tasks of a replicated job that run at the same time; 0: all"},
		{service: "force", only: Update, value: counter(&s.Task.ForceUpdate),
			help: "replace the tasks even if nothing has changed"},
		{service: "label,l", value: labels(&s.Labels), group: external,
			help:       "KEY=VALUE label of the service; repeatable",
			updateHelp: "KEY=VALUE label of the service to set; repeatable",
			rmHelp:     "KEY of a label of the service to remove; repeatable"},
		{run: "label,l", service: "container-label", value: labels(&s.Task.Labels), sandbox: plain(&in.Labels),
			help:       "KEY=VALUE label of the tasks; repeatable",
			runHelp:    "KEY=VALUE, or swarmnet.service=SERVICE to join an external service on its network; repeatable",
			updateHelp: "KEY=VALUE label of the tasks to set; repeatable",
			rmHelp:     "KEY of a label of the tasks to remove; repeatable"},
		{run: "label-file", sandbox: linesOfFiles(plain(&in.LabelLines)), complete: files,
			help: "file with a KEY=VALUE on each line; --label takes precedence; repeatable"},
		{service: "allow-from", value: plain(&d.allowFrom), group: external, complete: l.Services,
			help: "network policy: accept only this client, a SERVICE, ADDRESS or CIDR; repeatable"},
		{service: "allow-from-add", only: Update, value: plain(&d.allowAdd), group: external, complete: l.Services,
			help: "SERVICE, ADDRESS or CIDR to add to the network policy; repeatable"},
		{service: "allow-from-rm", only: Update, value: plain(&d.allowRm), group: external, complete: l.Allowed,
			help: "SERVICE, ADDRESS or CIDR to remove from the network policy; repeatable"},
		{service: "allow-all", only: Update, value: plain(&d.allowAll), group: external,
			help: "remove the network policy and accept all clients"},
		{service: "allow-to", value: plain(&d.allowTo),
			complete:   oneOf(model.NoDestination, model.AnyDestination),
			help:       "egress policy: outside its networks, connect only to this CIDR[:PORT], or none; repeatable",
			updateHelp: "egress policy: CIDR[:PORT], none, or any to remove it; repeatable, replaces the list"},
		{service: "allow-to-add", only: Update, value: plain(&d.allowToAdd),
			help: "CIDR[:PORT] to add to the egress policy; repeatable"},
		{service: "allow-to-rm", only: Update, value: plain(&d.allowToRm), complete: l.Destinations,
			help: "CIDR[:PORT] to remove from the egress policy; repeatable"},
	}
}

func (d *draft) networkRows(l Lookups) []row {
	s, t, in := d.spec, &d.spec.Task, &d.sandbox
	return []row{
		{run: "network", service: "network", value: networks(&s.Networks), sandbox: plain(&in.Networks),
			group: external, complete: l.ServiceNetworks, completeRm: l.ServiceNetworks, completeRun: l.SandboxNetworks,
			help: "network to join: NETWORK[,alias=NAME…][,ip=…][,ip6=…]; repeatable. Or only one of host, none, and " +
				"service:NAME for a sidecar in each task of that service",
			runHelp: "NETWORK[,alias=NAME…][,ip=…][,ip6=…][,mac-address=…][,gw-priority=N], none, host or " +
				"container:NAME, also of a task on any node; repeatable (default bridge)",
			updateHelp: "network to join: NETWORK[,alias=NAME…]; repeatable",
			rmHelp:     "network to leave; repeatable"},
		{run: "ip", sandbox: plain(&in.IP), help: "fixed IPv4 address on the first network"},
		{run: "ip6", sandbox: plain(&in.IP6), help: "fixed IPv6 address on the first network"},
		{run: "mac-address", sandbox: plain(&in.MAC), help: "MAC address on the first network"},
		{run: "network-alias", sandbox: plain(&in.Aliases), help: "DNS alias on the first network; repeatable"},
		{service: "endpoint-mode", value: enum(&s.EndpointMode, model.ParseEndpointMode), group: external,
			help: "vip (one virtual IP) or dnsrr (the addresses of all tasks)"},
		{service: "affinity", value: enum(&s.Affinity, model.ParseAffinity), group: external,
			help: "session affinity: client-ip (a source IP reaches the same task through every node) or none"},
		{service: "prefer", value: prefer(&s.Prefer), group: external,
			complete:   begins(model.PreferLocal, "node.labels.", "none"),
			help:       "prefer nearby tasks: local or node.labels.KEY; repeatable, nearest first",
			updateHelp: "prefer nearby tasks: local, node.labels.KEY or none; repeatable, replaces the list"},
		{service: "balance", value: enum(&s.Balance, model.ParseBalance), group: external,
			help: "least-connections (needs IPVS) or auto (each node's own method)"},
		{service: "drain-delay", value: parsed(&s.DrainDelay, drainDelay),
			help: "minimum time that a task drains before its stop signal; auto (default): 20s behind Traefik, " +
				"35s behind Caddy"},
		{service: "keep-addresses", value: plain(&s.KeepAddresses),
			help: "reuse the IP addresses of the previous task in the same slot"},
		{run: "publish,p", service: "publish,p", value: ports(&s.Ports), sandbox: plain(&in.Publish),
			group: external, complete: begins("published=", "target="),
			help: "[PUB:]TARGET[/PROTO], or published=,target=,protocol=,mode=ingress|host,ip=ADDRESS|RANGE; repeatable",
			runHelp: "[[IP:][PUBLISHED]:]TARGET[/PROTO], also with ranges (FROM-TO:TARGET takes the first free " +
				"port), or published=,target=,protocol=,ip=; repeatable",
			updateHelp: "port to publish; repeatable",
			rmHelp:     "port to unpublish, as in --publish-add; TARGET[/PROTO] alone means all ports of it; repeatable"},
		{run: "expose", sandbox: plain(&in.Expose),
			help: "PORT[-PORT][/PROTO] that the command listens on, for -P; repeatable"},
		{run: "publish-all,P", sandbox: plain(&in.PublishAll),
			help: "publish each port of --expose and the image on a free port"},
		{run: "hostname,h", service: "hostname", value: plain(&t.Hostname), sandbox: plain(&in.Hostname),
			help:    "hostname inside and on its networks; may contain placeholders such as {{.Task.Slot}}",
			runHelp: "hostname inside"},
		{run: "domainname", value: domainName(&t.Sysctls), help: "domain inside, which completes the hostname"},
		{run: "dns", service: "dns", value: converted(&t.DNS.Servers, parse.Addrs), sandbox: plain(&in.DNS),
			help:    "DNS server for names outside the cluster; repeatable",
			runHelp: "DNS server for names outside the cluster, queried from the container; repeatable"},
		{run: "dns-search", service: "dns-search", value: plain(&t.DNS.Search), sandbox: plain(&in.DNSSearch),
			help: "search domain; repeatable"},
		{run: "dns-option", service: "dns-option", value: plain(&t.DNS.Options), sandbox: plain(&in.DNSOptions),
			help: "resolver option; repeatable", runHelp: "resolver option, as in resolv.conf; repeatable"},
		{run: "add-host", service: "host", value: hosts(&t.Hosts), sandbox: plain(&in.Hosts),
			help: "NAME:ADDRESS or NAME:host-gateway for the hosts file; repeatable " +
				"(to choose a daemon, put --host before the word service)",
			runHelp:    "NAME:ADDRESS or NAME:host-gateway for the hosts file; repeatable",
			updateHelp: "NAME:ADDRESS to add to the hosts file; repeatable",
			rmHelp:     "NAME:ADDRESS to remove from the hosts file; repeatable"},
	}
}

func (d *draft) processRows(l Lookups) []row {
	t, in := &d.spec.Task, &d.sandbox
	return []row{
		{run: "interactive,i", sandbox: plain(&in.Stdin), help: "attach standard input; with -d, keep it open"},
		{run: "tty,t", sandbox: plain(&in.TTY), help: "allocate a terminal"},
		{run: "env-file", service: "env-file", complete: files,
			value: linesOfFiles(d.variables()), sandbox: linesOfFiles(plain(&in.EnvLines)),
			help:    "file with a KEY=VALUE or KEY on each line; repeatable",
			runHelp: "file with a KEY=VALUE or KEY on each line; --env takes precedence; repeatable"},
		{run: "env,e", service: "env,e", value: d.variables(), sandbox: plain(&in.Env),
			help:       "KEY=VALUE, or KEY to take the value from this environment; repeatable",
			updateHelp: "KEY=VALUE variable to set; repeatable",
			rmHelp:     "KEY of a variable to remove; repeatable"},
		{run: "user,u", service: "user,u", value: converted(&t.User, ignoreFlag(parse.User)), sandbox: plain(&in.User),
			help: "run as NAME|UID[:GROUP|GID] (default: the image's or the daemon's user)"},
		{run: "workdir,w", service: "workdir,w", value: plain(&t.Dir), sandbox: plain(&in.Dir), complete: dirs,
			help: "working directory of the command (default: the image's)"},
		{run: "stop-signal", service: "stop-signal", value: converted(&t.StopSignal, parse.Signal),
			sandbox: plain(&in.StopSignal), complete: l.Signals,
			help:    "signal that stops a task (default: the image's, or SIGTERM)",
			runHelp: "signal that stops the command (default: the image's, or SIGTERM)"},
		{service: "stop-grace-period", value: grace(&t.StopGracePeriod),
			help: "time between the stop signal and SIGKILL"},
		{run: "stop-timeout", sandbox: plain(&in.StopTimeout),
			help: "seconds between the stop signal and SIGKILL; -1: 10"},
	}
}

func (d *draft) containerRows(l Lookups) []row {
	c := &d.container
	image := func(flag, name string) (string, error) {
		ref, err := model.ParseImage(name)
		if err != nil {
			return "", fmt.Errorf("--%s: %w", flag, err)
		}
		return ref.String(), nil
	}
	program := func(name string) ([]string, error) { return []string{name}, nil }
	groups := keyed(&c.Groups, func(name string) (string, error) { return name, nil }, strings.Clone, strings.Clone)
	logOptions := each(func(option string) error { return parse.LogOption(&c.Log, option) })
	turnsLogOff := func(driver string) (bool, error) {
		if driver != "json-file" && driver != "local" && driver != "none" {
			return false, errors.New("a node keeps the output in files: expected json-file, local or none")
		}
		return driver == "none", nil
	}
	return []row{
		{run: "image", service: "image", value: converted(&c.Image, image), complete: l.Images,
			help:       "the image, in the place of IMAGE",
			updateHelp: "container image to run"},
		{run: "pull", service: "pull", value: enum(&c.Pull, model.ParsePullPolicy), group: needsImage,
			help: "when to pull the image: missing, always or never; unless given, each task checks an unpinned tag"},
		{run: "entrypoint", service: "entrypoint", value: parsed(&c.Entrypoint, program), group: needsImage,
			help: "`program` that replaces the image's entrypoint; empty: none"},
		{run: "read-only", service: "read-only", value: plain(&c.ReadOnly), group: needsImage,
			help: "mount the container's root filesystem read-only"},
		{run: "init", service: "init", value: plain(&c.Init),
			help: "run an init process that reaps zombies; always on for a host program"},
		{run: "group-add", service: "group", value: groups, group: needsImage,
			help:   "supplementary group, as NAME or GID; repeatable",
			rmHelp: "group to remove; repeatable"},
		{run: "shm-size", service: "shm-size", value: parsed(&c.ShmSizeBytes, parse.Bytes), group: needsImage,
			help: "`size` of /dev/shm; 0: 64m"},
		{run: "log-driver", service: "log-driver", value: parsed(&c.NoLog, turnsLogOff), group: needsImage,
			complete: oneOf("json-file", "local", "none"),
			help:     "none keeps no output; json-file and local both keep it on the node"},
		{run: "log-opt", service: "log-opt", value: custom(nil, logOptions), group: needsImage,
			complete: begins("max-size=", "max-file="),
			help:     "max-size=SIZE of a log file, or max-file=NUMBER (with neither: 10 files of 5m); repeatable"},
		{service: "no-resolve-image", value: plain(new(bool)), group: needsImage, // see ResolvesImage
			help: "do not pin the image's tag to its current digest"},
	}
}

func (d *draft) healthRows() []row {
	h := &d.health
	return []row{
		{run: "health-cmd", service: "health-cmd", value: plain(&d.healthCmd), group: healthKind,
			help: "health check: a /bin/sh command; exit status 0 means healthy"},
		{run: "health-tcp", service: "health-tcp", value: plain(&d.healthTCP), group: healthKind,
			help: "health check: a TCP port that must accept connections"},
		{run: "health-http", service: "health-http", value: plain(&d.healthHTTP), group: healthKind,
			help: "health check: PORT[/PATH] where a GET must have a status from 200 to 399"},
		{run: "health-interval", service: "health-interval", value: plain(&h.Interval), group: healthSetting,
			help: "interval between health checks"},
		{run: "health-timeout", service: "health-timeout", value: plain(&h.Timeout), group: healthSetting,
			help: "timeout of a health check"},
		{run: "health-retries", service: "health-retries", value: plain(&h.Retries), group: healthSetting,
			help: "consecutive failures after which a task is unhealthy"},
		{run: "health-start-period", service: "health-start-period", value: duration(&h.StartPeriod),
			group: healthSetting, help: "time after the start during which failed checks do not count"},
		{run: "health-start-interval", service: "health-start-interval", value: duration(&h.StartInterval),
			group: healthSetting, help: "interval between checks in the start period; 0: it grows from 0.1s to 5s"},
		{run: "no-healthcheck", service: "no-healthcheck", value: plain(&d.noHealth),
			help: "disable health checks, including the image's"},
	}
}

func (d *draft) resourceRows() []row {
	t := &d.spec.Task
	limit, reserve := &t.Resources.Limits, &t.Resources.Reservations
	return []row{
		{run: "cpus", service: "limit-cpu", value: parsed(&limit.NanoCPUs, parse.NanoCPUs),
			help: "CPU limit, as a `number` of CPUs such as 0.5; 0: unlimited"},
		{run: "memory,m", service: "limit-memory", value: parsed(&limit.MemoryBytes, parse.Bytes),
			help: "memory limit including swap, as a `size` such as 512m; 0: unlimited"},
		{run: "pids-limit", service: "limit-pids", value: parsed(&limit.Pids, parse.Pids),
			help: "maximum `number` of processes and threads; 0: unlimited (default: 15 % of the host's)"},
		{service: "reserve-cpu", value: parsed(&reserve.NanoCPUs, parse.NanoCPUs),
			help: "`number` of CPUs to reserve for each task"},
		{service: "reserve-memory", value: parsed(&reserve.MemoryBytes, parse.Bytes),
			help: "memory to reserve for each task, as a `size` such as 512m"},
		{run: "oom-score-adj", service: "oom-score-adj", value: plain(&t.OOMScoreAdj),
			help: "OOM score adjustment, -1000 to 1000; higher scores are killed first"},
		{run: "ulimit", service: "ulimit", value: ulimits(&t.Ulimits),
			complete: CompleteUlimits(), completeRm: oneOf(model.UlimitNames()...),
			help:   "NAME=SOFT[:HARD], such as nofile=1024:4096; repeatable",
			rmHelp: "NAME of a ulimit to remove; repeatable"},
	}
}

func (d *draft) confinementRows() []row {
	t := &d.spec.Task
	mounts := func(parse func(string) (model.Mount, error)) value {
		return keyed(&t.Mounts, parse, func(m model.Mount) string { return m.Target }, path.Clean)
	}
	return []row{
		{run: "cap-add", service: "cap-add", value: plain(&d.capAdd), complete: CompleteCapabilities(),
			help:       "capability to add, such as NET_RAW, or ALL; repeatable",
			updateHelp: "capability to add, such as NET_RAW, or ALL; repeatable; RESET returns to the node's default"},
		{run: "cap-drop", service: "cap-drop", value: plain(&d.capDrop), complete: CompleteCapabilities(),
			help:       "capability to drop, or ALL; repeatable",
			updateHelp: "capability to drop, or ALL; repeatable; RESET returns to the node's default"},
		{run: "sysctl", service: "sysctl", value: settings(&t.Sysctls),
			complete: begins("net.core.", "net.ipv4.", "net.ipv6.", "kernel.", "fs.mqueue."),
			help:     "KEY=VALUE, such as net.core.somaxconn=8192; repeatable",
			rmHelp:   "KEY of a sysctl to remove; repeatable"},
		{run: "tmpfs", service: "tmpfs", value: mounts(parse.Tmpfs), complete: dirs,
			help: "tmpfs mount: PATH[:size=,mode=,uid=,gid=,exec,ro]; repeatable"},
		{run: "volume,v", service: "volume,v", only: Create, value: mounts(parse.Volume), complete: files,
			help: "[VOLUME:]PATH[:ro,nocopy] with an image, or /SOURCE:PATH[:ro,rslave] to bind; repeatable"},
		{run: "mount", service: "mount", value: mounts(parse.Mount),
			complete: begins("type=bind,source=", "type=volume,source=", "type=tmpfs,target="), completeRm: dirs,
			help: "type=bind|volume|tmpfs[,source=PATH|NAME],target=PATH[,readonly], with Docker's volume-opt, " +
				"volume-label, volume-nocopy, volume-subpath and bind-propagation; " +
				"volume-label=swarmnet.exclusive allows only one writer; repeatable",
			rmHelp: "target PATH of a mount or tmpfs to remove; repeatable"},
	}
}

func (d *draft) restartRows() []row {
	r := &d.spec.Task.Restart
	return []row{
		{run: "restart", sandbox: plain(&d.sandbox.Restart),
			complete: oneOf("no", "on-failure", "always", "unless-stopped"),
			help:     "restart policy: no, on-failure[:N], always or unless-stopped"},
		{service: "restart-condition", value: enum(&r.Condition, model.ParseRestartCondition),
			help: "when to restart a task that exits: any, on-failure or none"},
		{service: "restart-delay", value: duration(&r.Delay), help: "delay before a task is restarted"},
		{service: "restart-window", value: duration(&r.Window),
			help: "period for --restart-max-attempts; 0: unlimited"},
		{service: "restart-max-attempts", value: plain(&r.MaxAttempts),
			help: "maximum number of restarts; 0: no limit"},
	}
}

func (d *draft) placementRows() []row {
	p, loss := &d.spec.Task.Placement, &d.spec.Task.NodeLoss
	return []row{
		{service: "constraint", value: constraints(&p.Constraints),
			complete:   begins("node.id==", "node.hostname==", "node.role==", "node.labels."),
			help:       "placement constraint, such as node.labels.zone==a; repeatable",
			updateHelp: "constraint to add; repeatable",
			rmHelp:     "constraint to remove; repeatable"},
		{service: "placement-pref", value: preferences(&p.Spread),
			complete: begins("spread=node.labels."), completeRm: begins("spread=node.labels."),
			help:   "spread=node.labels.NAME: spread the tasks evenly over the values of a label; repeatable",
			rmHelp: "placement preference to remove; repeatable"},
		{service: "on-unhealthy", value: either(&d.spec.Task.ReportUnhealthy, "replace", "report"),
			help: "replace an unhealthy task (default), or report it and send new connections to healthy tasks"},
		{service: "on-node-loss", value: enum(&loss.Action, model.ParseNodeLossAction),
			help: "if a task's node is down: replace, wait or fence (default: wait with a volume, " +
				"fence with a fixed macvlan address, else replace)"},
		{service: "fence-after", value: duration(&loss.FenceAfter),
			help: "time without managers after which a fenced task stops by itself (default 30s)"},
		{service: "replicas-max-per-node", value: plain(&p.MaxPerNode),
			help: "maximum number of tasks on one node; 0: no limit"},
	}
}

// rolloutRows returns the rows --update-… or --rollback-…, which control how tasks are replaced.
func rolloutRows(prefix string, c *model.UpdateConfig) []row {
	actions := "pause or continue"
	if prefix == "update" {
		actions = "pause, continue or rollback"
	}
	return []row{
		{service: prefix + "-parallelism", value: plain(&c.Parallelism),
			help: "number of tasks to replace at the same time; 0: all"},
		{service: prefix + "-delay", value: duration(&c.Delay), help: "delay between batches of tasks"},
		{service: prefix + "-monitor", value: duration(&c.Monitor),
			help: "how long to monitor each new task for failure"},
		{service: prefix + "-order", value: enum(&c.Order, model.ParseUpdateOrder),
			help: "stop-first (stop the old task, then start the new one) or start-first"},
		{service: prefix + "-failure-action", value: enum(&c.FailureAction, model.ParseFailureAction),
			help: "after too many failures: " + actions},
		{service: prefix + "-max-failure-ratio", value: ratio(&c.MaxFailureRatio),
			help: "fraction of tasks that may fail, from 0 to 1"},
	}
}
