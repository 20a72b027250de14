package compose

import (
	"slices"
	"strings"
)

// shape is the form of a key's value.
type shape uint8

const (
	oneText shape = iota
	texts         // a list of texts
	pairs         // a mapping of texts
	hosts         // a list of NAME:ADDRESS
	object        // a mapping with the keys of the table
	objects       // a list of those
	named         // a mapping from names to those
)

// use says what becomes of a key.
type use uint8

const (
	works use = iota
	passedOver
	refused
)

// key is a row of the table of all keys. A test writes docs/reference/stack-keys.md from it.
type key struct {
	name  string
	shape shape
	keys  []key
	use   use
	note  string // if the key does not work, the reason; otherwise a remark for the manual
	// harmless is set if an ignored key needs no warning, because the stack works as well without it.
	harmless bool
	// decided is set if swarmnet chooses the value instead. The deploy that does so says it once.
	decided bool
	// usual is the value of a refused key that only asks for what tasks have anyway.
	usual string
	// restricts is set if the key, or its short form, closes something that is open without a value.
	restricts bool
	// source is set if the key, or its short form, has the source of a mount.
	source pathSpan

	short  func(*reader, *node) *node // expands a text in place of an object, or of a list of texts
	listed bool                       // a list of names may stand for named objects
	finish func(*reader, *node)       // completes an object

	whole, wholeItem func(old, next *node) bool // see merge; the second is for each of named objects
	identity         func(*node) string
	// These are Compose's rules, in place of wholeItem and identity.
	replaced bool               // a later list replaces an earlier one
	unique   func(*node) string // identifies the objects of a list

	inBuild      bool // the key works with Options.Build, whatever use says
	inPrivileged bool // the same with Options.AllowPrivileged
}

func (k key) find(name string) (key, bool) {
	if i := slices.IndexFunc(k.keys, func(sub key) bool { return sub.name == name }); i >= 0 {
		return k.keys[i], true
	}
	return key{}, false
}

// each returns a row for each of the names.
func each(names string, k key) (rows []key) {
	for k.name = range strings.FieldsSeq(names) {
		rows = append(rows, k)
	}
	return rows
}

func plain(names string) []key             { return each(names, key{}) }
func shaped(s shape, names string) []key   { return each(names, key{shape: s}) }
func noted(names, note string) []key       { return each(names, key{note: note}) }
func pass(names, why string) []key         { return each(names, key{use: passedOver, note: why}) }
func refuse(names, why string) []key       { return each(names, key{use: refused, note: why}) }
func rows(all ...[]key) []key              { return slices.Concat(all...) }
func nest(name string, all ...[]key) []key { return each(name, key{shape: object, keys: rows(all...)}) }

func needless(names, why string) []key {
	return each(names, key{use: passedOver, note: why, harmless: true})
}

func macKey() []key {
	const why = "the MAC follows from the IP address; see ipv4_address"
	return each("mac_address", key{use: passedOver, note: why, decided: true})
}

func topKey() key {
	external := each("external", key{shape: object, short: keepText, keys: plain("name")})
	common := rows(plain("name"), external, shaped(pairs, "labels"))
	content := rows(common, plain("file"), noted("environment", "the variable that has the content"),
		noted("template_driver", "only golang"))
	declared := func(name string, all ...[]key) []key {
		return each(name, key{shape: named, keys: rows(all...), wholeItem: unlessEmpty, finish: finishFile})
	}
	return key{shape: object, keys: rows(
		noted("version", "has no effect: all versions are read alike"),
		noted("name", "has no effect: the command names the stack"),
		each("services", key{shape: named, keys: serviceKeys(), finish: extend}),
		declared("networks", common, plain("internal attachable enable_ipv6"),
			noted("enable_ipv4", "only true"), noted("driver", "overlay or macvlan; bridge makes an overlay"),
			each("driver_opts", key{shape: pairs,
				note: "encrypted, multicast, the MTU, the VXLAN id and host_binding_ipv4; " +
					"others are ignored, or refused if they restrict traffic"}),
			nest("ipam", noted("driver", "only default"), pass("options", "the driver default has none"),
				each("config", key{shape: objects, unique: by("subnet"),
					keys: rows(plain("subnet ip_range gateway"), shaped(pairs, "aux_addresses"))}))),
		declared("volumes", common, noted("driver", "only local"),
			each("driver_opts", key{shape: pairs, note: "type, device and o, as for NFS, CIFS or a bind"})),
		declared("secrets", content, refuse("driver driver_opts", "the managers keep secrets: use file or external")),
		declared("configs", content, plain("content")),
		refuse("include", "give each file by a -c of its own"),
		refuse("jobs", "write a service with deploy.mode replicated-job"),
		refuse("models", "swarmnet runs no models"),
	)}
}

func serviceKeys() []key {
	return rows(
		plain("image hostname domainname user working_dir init read_only stdin_open tty stop_signal stop_grace_period"),
		plain("oom_score_adj shm_size platform"),
		shaped(pairs, "environment labels sysctls"),
		shaped(texts, "cap_add cap_drop dns dns_opt dns_search group_add label_file tmpfs"),
		shaped(hosts, "extra_hosts"),
		each("command", key{shape: texts, short: splitWords, whole: unlessEmpty, replaced: true}),
		each("entrypoint", key{shape: texts, short: splitWords, whole: always, replaced: true}),
		each("env_file", key{shape: objects, short: as("path"), unique: by("path"),
			keys: rows(plain("path required"), noted("format", "only raw: values are literal even with --compose"))}),
		each("profiles", key{shape: texts, note: "the service is left out unless COMPOSE_PROFILES names one"}),
		each("ulimits", key{shape: named, short: as("soft", "hard"), keys: plain("soft hard")}),
		each("secrets configs", key{shape: objects, short: as("source"), identity: by("source"), unique: byFile,
			keys: plain("source target uid gid mode")}),
		each("depends_on", key{shape: named, listed: true, note: "orders the deploy, not restarts", keys: rows(
			plain("condition required"), pass("restart", "a service is replaced only if it changes itself"))}),
		each("logging", key{shape: object, whole: forOtherDriver, keys: rows(
			noted("driver", "json-file, local and none; others get a warning and have no effect"),
			each("options", key{shape: pairs, note: "max-size and max-file"}))}),
		nest("healthcheck", plain("disable interval timeout retries start_period start_interval"),
			each("test", key{shape: texts, short: shortTest, whole: unlessEmpty, replaced: true})),
		each("extends", key{shape: object, short: as("service"), keys: plain("service file")}),
		noted("container_name", "a fallback DNS alias; tasks are named after their service"),
		each("links", key{shape: texts, note: "SERVICE:ALIAS gives that service a fallback alias on shared networks"}),
		noted("pull_policy", "always, missing or never"),
		noted("restart", "if there is no deploy.restart_policy"),
		noted("cpus mem_limit mem_reservation pids_limit scale", "if deploy does not set the same"),
		noted("isolation", "only default"),
		networkKeys(), volumeKeys(), deployKeys(), buildKeys(), hostKeys(),
		nest("x-swarmnet", extensionKeys()),
		missingServiceKeys(),
	)
}

func networkKeys() []key {
	ports := key{shape: objects, short: shortPort, identity: byPublished, unique: byMapping, restricts: true}
	ports.keys = rows(
		plain("target published protocol mode name"),
		each("host_ip", key{restricts: true,
			note: "host mode, unless it is a floating IP, or `0.0.0.0` or `::` for one IP family. " +
				"With `mode: ingress`, an address or range makes the port private"}),
		needless("app_protocol", "ports are balanced by connection"),
	)
	return rows(
		each("ports", ports),
		each("network_mode", key{restricts: true, note: "none, service:NAME and container:NAME; host only with --compose"}),
		each("networks", key{shape: named, listed: true, keys: rows(
			each("aliases", key{shape: texts, whole: unlessEmpty}),
			noted("ipv4_address ipv6_address", "only for a single replica"),
			pass("link_local_ips", "tasks have no such setting"), macKey(),
			pass("driver_opts priority use_service_name_alias", "the interfaces of tasks have no settings"),
			refuse("gw_priority", "remove it, and make the other networks internal"),
			refuse("interface_name", "remove it, and let the program choose its interface by the subnet"))}),
	)
}

func volumeKeys() []key {
	k := key{shape: objects, short: shortVolume, finish: finishVolume, identity: byTarget, unique: byTarget}
	k.source = beforeTarget
	k.keys = rows(
		noted("type", "volume, bind or tmpfs"), each("source", key{source: wholeText}), plain("target read_only"),
		noted("consistency", "has no effect on Linux"),
		nest("bind", plain("propagation create_host_path"), noted("recursive", "only enabled"),
			needless("selinux", "files are not relabelled")),
		nest("volume", plain("nocopy"), each("subpath", key{source: wholeText}), shaped(pairs, "labels")),
		nest("tmpfs", plain("size mode")),
		refuse("image", "an image cannot be mounted"),
	)
	return each("volumes", k)
}

func deployKeys() []key {
	return nest("deploy",
		plain("mode replicas endpoint_mode"), shaped(pairs, "labels"),
		nest("update_config rollback_config",
			plain("parallelism delay failure_action monitor max_failure_ratio order")),
		nest("restart_policy", noted("condition", "always and unless-stopped mean any"),
			plain("delay max_attempts window")),
		nest("placement", shaped(texts, "constraints"), plain("max_replicas_per_node"),
			each("preferences", key{shape: objects, unique: by("spread"), keys: plain("spread")})),
		nest("resources", nest("limits", plain("cpus memory pids")),
			nest("reservations", plain("cpus memory"), deviceRequestKeys("devices"),
				refuse("generic_resources", "the scheduler counts no devices: use devices beside it"))),
	)
}

// missingServiceKeys returns the keys that do not work. One that only grants or tunes something is passed over, as in
// Docker's stacks. The others are refused.
func missingServiceKeys() []key {
	return rows(
		needless("develop attach", "it is for Compose on one machine"),
		needless("expose", "members of a network reach all ports of each other"),
		pass("external_links", "services find each other by name on their networks"),
		pass("cgroup uts", "these namespaces of a task cannot be chosen"), macKey(),
		pass("annotations", "use labels"),
		needless("pull_refresh_after", "each deploy asks the registry"),
		pass("cpu_period cpu_rt_period cpu_rt_runtime cpu_shares mem_swappiness memswap_limit oom_kill_disable",
			"only deploy.resources tunes a task"),
		pass("cpu_count cpu_percent", "it is for Windows"),
		refuse("blkio_config storage_opt", "tasks have no limits for disks: remove it"),
		refuse("cpu_quota cpuset", "write deploy.resources.limits.cpus instead"),
		refuse("cgroup_parent", "remove it, and set limits under deploy.resources"),
		each("userns_mode", key{use: refused, usual: "host",
			note: "tasks have the host's users: remove it, and set user"}),
		refuse("credential_spec", "it is for Windows"),
		refuse("device_cgroup_rules", "use devices, or privileged for those that appear later"),
		refuse("models provider", "a service runs an image"),
		refuse("pre_start post_start pre_stop", "there are no hooks: use the entrypoint, or a job and depends_on"),
		refuse("umask", "set it in the entrypoint"),
		refuse("use_api_socket", "bind /var/run/docker.sock under volumes"),
		refuse("volumes_from", "name the volumes in both services"),
	)
}
