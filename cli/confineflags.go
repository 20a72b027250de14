package cli

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/parse"
)

// confineFlags are the flags for resources, privileges, sysctls and mounts, of run, service create and service update.
type confineFlags struct {
	fl      *pflag.FlagSet
	suffix  string // of the flags that add to a list: "-add" in service update
	amounts []amountFlag

	capAdd, capDrop, security       []string
	ulimits, sysctls, tmpfs, mounts []string
	ulimitRm, sysctlRm, mountRm     []string
	spread, spreadRm                []string
	oomScore                        int
	volumes                         []string
}

// amountFlag is a flag for a limit or a reservation.
type amountFlag struct {
	name  string
	parse func(string) (uint64, error)
	field func(*swarmnet.TaskResources) *uint64
}

func (f *confineFlags) addAmount(a amountFlag, short, usage string) {
	f.fl.StringP(a.name, short, "", usage)
	f.amounts = append(f.amounts, a)
}

// addLimits adds the flags for limits, which Docker names differently for containers and services.
func (f *confineFlags) addLimits(cpu, memory, shortMemory, pids string) {
	type all = swarmnet.TaskResources
	f.addAmount(amountFlag{cpu, parse.NanoCPUs, func(r *all) *uint64 { return &r.Limits.NanoCPUs }}, "",
		"limit of processor time, as a `number` of processors such as 0.5; 0: none")
	f.addAmount(amountFlag{memory, parse.Bytes, func(r *all) *uint64 { return &r.Limits.MemoryBytes }}, shortMemory,
		"limit of memory and swap, as a `size` such as 512m; 0: none")
	f.addAmount(amountFlag{pids, parse.Pids, func(r *all) *uint64 { return &r.Limits.Pids }}, "",
		"limit of the `number` of processes and threads; 0: none")
}

func (f *confineFlags) addCommon(fl *pflag.FlagSet) {
	f.fl = fl
	fl.StringSliceVar(&f.capAdd, "cap-add", nil, "capability to grant, such as NET_RAW, or ALL; repeatable")
	fl.StringSliceVar(&f.capDrop, "cap-drop", nil, "capability to take away, or ALL; repeatable")
	fl.StringArrayVar(&f.security, "security-opt", nil,
		"no-new-privileges[=false]: set-user-id programs gain no rights (default: the daemon's setting)")
	fl.StringArrayVar(&f.ulimits, "ulimit"+f.suffix, nil, "NAME=SOFT[:HARD], such as nofile=1024:4096; repeatable")
	fl.StringArrayVar(&f.sysctls, "sysctl"+f.suffix, nil, "KEY=VALUE, such as net.core.somaxconn=8192; repeatable")
	fl.StringArrayVar(&f.tmpfs, "tmpfs"+f.suffix, nil,
		"private directory in memory: PATH[:size=,mode=,uid=,gid=,exec,ro]; repeatable")
	fl.StringArrayVar(&f.mounts, "mount"+f.suffix, nil,
		"type=bind|volume,source=PATH|NAME,target=PATH[,readonly] or type=tmpfs,target=PATH; repeatable")
	fl.IntVar(&f.oomScore, "oom-score-adj", 0, "-1000 to 1000; a host without free memory kills high scores first")
	if f.suffix == "" {
		fl.StringArrayVarP(&f.volumes, "volume", "v", nil, "VOLUME:PATH[:ro], or /SOURCE:PATH[:ro] to bind; repeatable")
	}
}

func (f *confineFlags) addRun(fl *pflag.FlagSet) {
	f.addCommon(fl)
	f.addLimits("cpus", "memory", "m", "pids-limit")
}

func (f *confineFlags) addService(fl *pflag.FlagSet) {
	type all = swarmnet.TaskResources
	f.addCommon(fl)
	f.addLimits("limit-cpu", "limit-memory", "", "limit-pids")
	f.addAmount(amountFlag{"reserve-cpu", parse.NanoCPUs, func(r *all) *uint64 { return &r.Reservations.NanoCPUs }},
		"", "`number` of processors that the scheduler sets aside for each task")
	f.addAmount(amountFlag{"reserve-memory", parse.Bytes, func(r *all) *uint64 { return &r.Reservations.MemoryBytes }},
		"", "`size` of the memory that the scheduler sets aside for each task")
	fl.StringArrayVar(&f.spread, "placement-pref"+f.suffix, nil,
		"spread=node.labels.NAME: spread the tasks evenly over the values of a label; repeatable")
}

func (f *confineFlags) addUpdate(fl *pflag.FlagSet) {
	f.suffix = "-add"
	f.addService(fl)
	fl.StringArrayVar(&f.ulimitRm, "ulimit-rm", nil, "NAME of a ulimit to remove; repeatable")
	fl.StringArrayVar(&f.sysctlRm, "sysctl-rm", nil, "KEY of a sysctl to remove; repeatable")
	fl.StringArrayVar(&f.mountRm, "mount-rm", nil, "target PATH of a mount or tmpfs to remove; repeatable")
	fl.StringArrayVar(&f.spreadRm, "placement-pref-rm", nil, "placement preference to remove; repeatable")
	for _, name := range []string{"cap-add", "cap-drop"} {
		fl.Lookup(name).Usage += "; RESET returns to the node's default"
	}
}

// apply changes a spec by the flags that were given.
func (f *confineFlags) apply(t *swarmnet.TaskSpec) (err error) {
	for _, a := range f.amounts {
		if flag := f.fl.Lookup(a.name); flag.Changed {
			if *a.field(&t.Resources), err = a.parse(flag.Value.String()); err != nil {
				return fmt.Errorf("--%s %q: %w", a.name, flag.Value, err)
			}
		}
	}
	if f.fl.Changed("oom-score-adj") {
		t.OOMScoreAdj = f.oomScore
	}
	for _, option := range f.security {
		on, err := parse.NoNewPrivileges(option)
		if err != nil {
			return fmt.Errorf("--security-opt %q: %w", option, err)
		}
		t.Privileges.NoNewPrivileges = &on
	}
	ulimits := ulimitList(&t.Ulimits)
	mounts := keyedList[swarmnet.Mount]{&t.Mounts, func(m swarmnet.Mount) string { return m.Target }}
	spread := keyedList[string]{&t.Placement.Spread, func(key string) string { return "spread=" + key }}
	return cmp.Or(
		editCapabilities(&t.Privileges, "", f.capAdd, f.capDrop),
		f.editSysctls(t),
		ulimits.remove("ulimit-rm", f.ulimitRm, beforeEquals),
		ulimits.put("ulimit"+f.suffix, f.ulimits, parse.Ulimit),
		mounts.remove("mount-rm", f.mountRm, path.Clean),
		mounts.put("tmpfs"+f.suffix, f.tmpfs, parse.Tmpfs),
		mounts.put("volume", f.volumes, parse.Volume),
		mounts.put("mount"+f.suffix, f.mounts, parse.Mount),
		spread.remove("placement-pref-rm", f.spreadRm, strings.TrimSpace),
		spread.put("placement-pref"+f.suffix, f.spread, parse.Spread),
	)
}

func (f *confineFlags) editSysctls(t *swarmnet.TaskSpec) error {
	for _, arg := range f.sysctlRm {
		if _, ok := t.Sysctls[beforeEquals(arg)]; !ok {
			return fmt.Errorf("--sysctl-rm %q: the service has no such entry", arg)
		}
		delete(t.Sysctls, beforeEquals(arg))
	}
	set, err := parse.Labels("sysctl"+f.suffix, f.sysctls)
	t.Sysctls = editLabels(t.Sysctls, set, nil)
	return err
}

func beforeEquals(s string) string {
	key, _, _ := strings.Cut(s, "=")
	return key
}

// editCapabilities applies the flags PREFIXcap-add and PREFIXcap-drop. They take precedence over the lists in p.
func editCapabilities(p *swarmnet.Privileges, prefix string, add, drop []string) error {
	reset := func(s string) bool { return strings.EqualFold(s, "RESET") }
	read := func(into *[]string, flag string, args []string) error {
		list := keyedList[string]{into, func(name string) string { return name }}
		return list.put(prefix+flag, slices.DeleteFunc(slices.Clone(args), reset), parse.Capability)
	}
	var given swarmnet.Privileges
	if err := cmp.Or(read(&given.CapAdd, "cap-add", add), read(&given.CapDrop, "cap-drop", drop)); err != nil {
		return err
	}
	named := slices.Concat(given.CapAdd, given.CapDrop)
	if slices.ContainsFunc(slices.Concat(add, drop), reset) || slices.Contains(named, swarmnet.AllCapabilities) {
		p.CapAdd, p.CapDrop = nil, nil
	}
	merge := func(list, more, opposite []string) []string {
		list = slices.DeleteFunc(list, func(name string) bool { return slices.Contains(opposite, name) })
		for _, name := range more {
			if !slices.Contains(list, name) {
				list = append(list, name)
			}
		}
		return list
	}
	p.CapAdd, p.CapDrop = merge(p.CapAdd, given.CapAdd, given.CapDrop), merge(p.CapDrop, given.CapDrop, given.CapAdd)
	return given.Validate()
}

// keyedList edits a list in which each element has another key.
type keyedList[T any] struct {
	list *[]T
	key  func(T) string
}

func ulimitList(list *[]swarmnet.Ulimit) keyedList[swarmnet.Ulimit] {
	return keyedList[swarmnet.Ulimit]{list, func(u swarmnet.Ulimit) string { return u.Name }}
}

func (l keyedList[T]) index(key string) int {
	return slices.IndexFunc(*l.list, func(v T) bool { return l.key(v) == key })
}

// put adds the values of a flag. Each replaces an element with the same key.
func (l keyedList[T]) put(flag string, args []string, read func(string) (T, error)) error {
	for _, arg := range args {
		v, err := read(arg)
		if err != nil {
			return fmt.Errorf("--%s %q: %w", flag, arg, err)
		}
		if i := l.index(l.key(v)); i >= 0 {
			(*l.list)[i] = v
		} else {
			*l.list = append(*l.list, v)
		}
	}
	return nil
}

// remove removes the elements that the values of a flag name. They must exist.
func (l keyedList[T]) remove(flag string, args []string, keyOf func(string) string) error {
	for _, arg := range args {
		i := l.index(keyOf(arg))
		if i < 0 {
			return fmt.Errorf("--%s %q: the service has no such entry", flag, arg)
		}
		*l.list = slices.Delete(*l.list, i, i+1)
	}
	return nil
}
