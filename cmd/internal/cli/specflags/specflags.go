// Package specflags has the flags that describe a workload, for `run`, `service create` and `service update`. Each
// flag is one row in table.go.
package specflags

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/model"
)

// Command is one of the commands that have the flags.
type Command uint8

const (
	Run Command = iota + 1
	Create
	Update
)

// row describes a flag in all commands.
type row struct {
	// run and service are its names, as NAME or NAME,LETTER. Without a name, these commands lack the flag.
	run, service string
	only         Command // Create or Update if the other one lacks the flag
	value        value
	// sandbox takes the place of value in `run`, for the flags that parse.Sandbox converts.
	sandbox value
	group   group

	help                string
	runHelp, updateHelp string // if they differ from help
	complete            cobra.CompletionFunc
	completeRun         cobra.CompletionFunc // if it differs from complete

	// In `service update`, a list has the flag NAME-add. With rmHelp, it has NAME-rm, too.
	rmHelp     string
	completeRm cobra.CompletionFunc
}

// group marks the flags that share a rule.
type group uint8

const (
	external      group = iota + 1 // they also apply to a service without tasks of its own
	needsImage                     // they are refused for a program of the host
	healthKind                     // they exclude each other
	healthSetting                  // they need a health check, or change that of the image
)

// flag is a row as one command has it.
type flag struct {
	row        int // index in the table
	name       string
	group      group
	files      bool
	forSandbox bool // it sets row.sandbox
	removes    bool // it is NAME-rm
	given      func() any
}

// Flags are the flags of one command.
type Flags struct {
	cmd     *cobra.Command
	command Command
	flags   []flag // in the order in which they are applied
	image   string // see WithImage
}

// Add declares the flags of a command, and their completions.
func Add(cmd *cobra.Command, command Command, lookups Lookups) *Flags {
	f := &Flags{cmd: cmd, command: command}
	defaults := model.DefaultServiceSpec()
	var first []flag
	for i, r := range newDraft(&defaults).table(lookups) {
		names, v, fl := r.service, r.value, flag{row: i, group: r.group}
		switch {
		case command == Run:
			names, r.help = r.run, cmp.Or(r.runHelp, r.help)
			if r.sandbox.set != nil {
				v, fl.forSandbox = r.sandbox, true
			}
			if r.completeRun != nil {
				r.complete = r.completeRun
			}
		case r.only != 0 && r.only != command:
			continue
		case command == Update:
			r.help = cmp.Or(r.updateHelp, r.help)
		}
		if names == "" {
			continue
		}
		if command == Update && v.list {
			name, _, _ := strings.Cut(names, ",")
			names = name + "-add"
			if r.rmHelp != "" {
				rm := f.declare(flag{row: i, group: r.group, removes: true}, name+"-rm", v, r.rmHelp, r.completeRm)
				first = append(first, rm)
			}
		}
		f.flags = append(f.flags, f.declare(fl, names, v, r.help, r.complete))
	}
	f.flags = slices.Concat(first, f.flags)
	return f
}

func (f *Flags) declare(fl flag, names string, v value, help string, complete cobra.CompletionFunc) flag {
	name, letter, _ := strings.Cut(names, ",")
	fl.name, fl.files, fl.given = name, v.files, v.declare(f.cmd.Flags(), name, letter, help)
	if complete == nil {
		complete = oneOf(v.words...)
	}
	if _, isSwitch := fl.given().(bool); !isSwitch {
		if err := f.cmd.RegisterFlagCompletionFunc(name, complete); err != nil {
			panic(err) // the flag has just been declared
		}
	}
	return fl
}

// Changed reports whether one of the named flags was given.
func (f *Flags) Changed(names ...string) bool {
	givenAsFlag := slices.ContainsFunc(names, f.cmd.Flags().Changed)
	givenAsArgument := f.image != "" && slices.Contains(names, "image")
	return givenAsFlag || givenAsArgument
}

// NamesRelease reports whether a given flag is about the tasks, and not only about a setting of their service.
func (f *Flags) NamesRelease() bool {
	ofService := []string{
		"affinity", "allow-", "balance", "drain-delay", "endpoint-mode", "keep-addresses", "label-", "max-concurrent",
		"no-resolve-image", "prefer", "publish-", "replicas", "rollback-", "update-",
	}
	return slices.ContainsFunc(f.flags, func(fl flag) bool {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(fl.name, prefix) }
		return f.Changed(fl.name) && !slices.ContainsFunc(ofService, hasPrefix)
	})
}

// WithImage returns a copy of the flags in which --image is given. Call ReadFiles first.
func (f *Flags) WithImage(name string) *Flags {
	with := &Flags{cmd: f.cmd, command: f.command, flags: slices.Clone(f.flags), image: name}
	i := slices.IndexFunc(with.flags, func(fl flag) bool { return fl.name == "image" })
	with.flags[i].given = func() any { return name }
	return with
}

// givenOf returns the names of the flags of a group that were given.
func (f *Flags) givenOf(g group) (names []string) {
	for _, fl := range f.flags {
		if fl.group == g && f.Changed(fl.name) {
			names = append(names, fl.name)
		}
	}
	return names
}

// valueOf returns the value of a flag. It panics if the command has no such flag of type T.
func valueOf[T flagType](f *Flags, name string) T {
	for _, fl := range f.flags {
		if fl.name == name {
			return fl.given().(T)
		}
	}
	panic("no flag --" + name)
}

// ForExternal returns the names of the given flags that apply to an external service.
func (f *Flags) ForExternal() []string { return f.givenOf(external) }

// External reports whether `service create` is asked for an external service.
func (f *Flags) External() bool {
	return strings.EqualFold(valueOf[string](f, "mode"), model.External.String())
}

// ResolvesImage reports whether a service gets an image whose tag is to be tied to a digest.
func (f *Flags) ResolvesImage() bool {
	return f.Changed("image") && !valueOf[bool](f, "no-resolve-image")
}

// NetworksToLeave returns the values of --network-rm. The caller applies them, because only a daemon can resolve them.
func (f *Flags) NetworksToLeave() []string { return valueOf[[]string](f, "network-rm") }

// ReadFiles reads the files that flags name, such as --env-file. Call it once, before the flags are applied.
func (f *Flags) ReadFiles() error {
	for i, fl := range f.flags {
		if !fl.files {
			continue
		}
		var all []string
		for _, name := range fl.given().([]string) {
			lines, err := parse.LinesFile(fl.name, name)
			if err != nil {
				return err
			}
			all = append(all, lines...)
		}
		f.flags[i].given = func() any { return all }
	}
	return nil
}

// Sandbox returns the flags of `run` that parse.Sandbox converts.
func (f *Flags) Sandbox(command []string) (parse.Sandbox, error) {
	d := newDraft(&model.ServiceSpec{})
	d.sandbox.Command, d.sandbox.HasImage = command, f.Changed("image")
	err := f.set(d, true)
	return d.sandbox, err
}

// SandboxSpec returns the spec for the flags of `run`. in is the result of Sandbox.
func (f *Flags) SandboxSpec(in parse.Sandbox) (model.SandboxSpec, error) {
	spec, err := in.Spec(callersValue)
	if err != nil {
		return spec, err
	}
	s := model.ServiceSpec{Task: spec.Task}
	err = f.Apply(&s, nil)
	spec.Task = s.Task
	if spec.Task.Health != nil {
		spec.Task.Health.ReportOnly = true
	}
	return spec, err
}

// ServiceSpec returns the spec for the flags of `service create`. Its networks are not resolved yet.
func (f *Flags) ServiceSpec(command []string) (model.ServiceSpec, error) {
	s := model.DefaultServiceSpec()
	if f.External() {
		s = model.ServiceSpec{}
	}
	err := f.Apply(&s, command)
	if !s.Mode.HasSlots() {
		s.Replicas = 0
	}
	return s, err
}

// Apply changes a spec by the flags that were given, and by a command if there is one. It appends new networks without
// resolving them.
func (f *Flags) Apply(s *model.ServiceSpec, command []string) error {
	if len(command) > 0 {
		s.Task.Command = command
	}
	d := newDraft(s)
	if err := f.set(d, false); err != nil {
		return err
	}
	if f.Changed("network") {
		if err := s.TakeNetworkMode(); err != nil {
			return err
		}
	}
	return d.finish(f)
}

// set writes the given flags to a draft: those for parse.Sandbox, or the others.
func (f *Flags) set(d *draft, forSandbox bool) error {
	rows := d.table(Lookups{})
	for _, fl := range f.flags {
		if fl.forSandbox != forSandbox || !f.Changed(fl.name) {
			continue
		}
		var err error
		switch r := rows[fl.row]; {
		case fl.removes:
			err = r.value.remove(fl.name, fl.given().([]string))
		case forSandbox:
			err = r.sandbox.set(fl.name, fl.given())
		default:
			err = r.value.set(fl.name, fl.given())
		}
		if err != nil {
			return err
		}
	}
	return nil
}
