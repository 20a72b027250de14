// Package protections compares a stored object with its next version, and keeps the protections that the change would
// remove without spelling that out. So what a file or a request leaves out opens nothing.
package protections

import (
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// Kind is a protection, or a set of them.
type Kind uint8

const (
	Encryption Kind = 1 << iota // of a network, or of the whole cluster
	Internal
	AllowFrom
	AllowTo
	NetworkMode // a sidecar's shared namespace, or none
	PortAddresses
)

// fieldPaths has the protections by their paths in an update mask. A port's address has none.
var fieldPaths = map[string]Kind{
	"encrypted": Encryption, "encryption.all": Encryption, "internal": Internal,
	"allow_from": AllowFrom, "allow_to": AllowTo, "task.network_mode": NetworkMode,
}

// NamedBy returns the protections that an update mask spells out.
func NamedBy(paths []string) (spelled Kind) {
	for _, path := range paths {
		spelled |= fieldPaths[path]
	}
	return spelled
}

// Opening is a protection that a change would remove.
type Opening struct {
	Kind   Kind
	Object string // such as "service db"
	What   string // such as "its encryption"
	// Key is the line of a Compose file that opens it, and Command the command.
	Key, Command string
}

// Note says that the protection stays. fix is ByKey or ByCommand.
func (o Opening) Note(fix func(Opening) string) string {
	return fmt.Sprintf("%s keeps %s, which the change leaves out: to open it, %s", o.Object, o.What, fix(o))
}

// ByKey is the advice for the author of a Compose file.
func ByKey(o Opening) string { return "write `" + o.Key + "`" }

// ByCommand is the advice for all other clients.
func ByCommand(o Opening) string { return "run `" + o.Command + "`" }

// Notes returns the Note of each opening.
func Notes(kept []Opening, fix func(Opening) string) (notes []string) {
	for _, o := range kept {
		notes = append(notes, o.Note(fix))
	}
	return notes
}

// Refusal is the error for a change in which a protection cannot stay.
type Refusal struct {
	Opening
	Why string
}

// Text is the message with some advice, as in Opening.Note.
func (r *Refusal) Text(fix func(Opening) string) string {
	return fmt.Sprintf("%s would lose %s, and %s: to open it, %s", r.Object, r.What, r.Why, fix(r.Opening))
}

func (r *Refusal) Error() string { return r.Text(ByCommand) }

// KeepNetwork returns the next spec of a network with the stored protections that are not spelled out, and those.
func KeepNetwork(next, stored model.NetworkSpec, spelled Kind) (_ model.NetworkSpec, kept []Opening) {
	keep := func(kind Kind, next *bool, stored bool, what, key, flag string) {
		if stored && !*next && spelled&kind == 0 {
			*next = true
			kept = append(kept, Opening{kind, "", what, key, flag})
		}
	}
	keep(Encryption, &next.Encrypted, stored.Encrypted, "its encryption", `driver_opts: {encrypted: "false"}`, "--encrypted=false")
	keep(Internal, &next.Internal, stored.Internal, "its isolation from the outside", "internal: false", "--internal=false")
	return next, named(kept, "network", stored.Name)
}

// KeepCluster is KeepNetwork for the encryption of all networks.
func KeepCluster(next, stored model.ClusterSpec, spelled Kind) model.ClusterSpec {
	next.Encryption.All = next.Encryption.All || stored.Encryption.All && spelled&Encryption == 0
	return next
}

// named completes openings that have only their flags as Command.
func named(openings []Opening, kind, name string) []Opening {
	for i, o := range openings {
		openings[i].Object = kind + " " + name
		openings[i].Command = fmt.Sprintf("swarmnet %s update %s %s", kind, o.Command, name)
	}
	return openings
}

// KeepService is KeepNetwork for a service. Any value that next has is spelled out, too. If a protection cannot stay, it
// returns a refusal.
func KeepService(next, stored model.ServiceSpec, spelled Kind) (model.ServiceSpec, []Opening, *Refusal) {
	for kind, hasValue := range map[Kind]bool{
		AllowFrom: next.HasPolicy(), AllowTo: next.HasEgressPolicy(), NetworkMode: next.Task.NetworkMode != "",
	} {
		if hasValue {
			spelled |= kind
		}
	}
	return keepService(next, stored, spelled, hasAddress)
}

// KeepInRollback is KeepService for an earlier version of the spec, which spells nothing out. That version never ran
// in a network mode that it lacks, so the mode cannot stay.
func KeepInRollback(previous, stored model.ServiceSpec) (model.ServiceSpec, []Opening, *Refusal) {
	if leavesMode(previous, stored) {
		return previous, nil, &Refusal{named([]Opening{modeOpening(stored)}, "service", stored.Name)[0], "its earlier version cannot keep it"}
	}
	return keepService(previous, stored, 0, func(model.PortSpec) bool { return false })
}

// keepService keeps the addresses of all ports but those that spell theirs out.
func keepService(next, stored model.ServiceSpec, spelled Kind, spellsAddress func(model.PortSpec) bool,
) (model.ServiceSpec, []Opening, *Refusal) {
	asked := next
	var kept []Opening
	if spelled&AllowFrom == 0 && allowsMore(next.AllowFrom, stored.AllowFrom) {
		next.AllowFrom = stored.AllowFrom
		kept = append(kept, Opening{AllowFrom, "", "its network policy", "x-swarmnet: {allow-from: any}", "--allow-all"})
	}
	closesAll := slices.Contains(next.AllowTo, model.NoDestination)
	if spelled&AllowTo == 0 && !closesAll && allowsMore(next.AllowTo, stored.AllowTo) {
		next.AllowTo = stored.AllowTo
		kept = append(kept, Opening{AllowTo, "", "its egress policy", "x-swarmnet: {allow-to: any}", "--allow-to any"})
	}
	if spelled&PortAddresses == 0 {
		var ofPorts []Opening
		next.Ports, ofPorts = keepAddresses(next.Ports, stored.Ports, spellsAddress)
		kept = append(kept, ofPorts...)
	}
	if spelled&NetworkMode == 0 && leavesMode(next, stored) {
		next.Task.NetworkMode, next.Networks = stored.Task.NetworkMode, nil
		if stored.Task.SidecarOf() != "" { // its owner decides these
			next.Mode, next.Replicas = stored.Mode, stored.Replicas
		}
		kept = append(kept, modeOpening(stored))
	}
	kept = named(kept, "service", stored.Name)
	if len(kept) == 0 {
		return next, nil, nil
	}
	if err := next.Validate(); err != nil && asked.Validate() == nil {
		why, _, _ := strings.Cut(err.Error(), ": ") // without its own advice
		return asked, nil, &Refusal{kept[len(kept)-1], "cannot keep it, because " + why}
	}
	return next, kept, nil
}

// allowsMore reports whether a policy has an entry that the stored one lacks. An empty one allows everything.
func allowsMore(next, stored []string) bool {
	isNew := func(entry string) bool { return !slices.Contains(stored, entry) }
	return len(stored) > 0 && (len(next) == 0 || slices.ContainsFunc(next, isNew))
}

func leavesMode(next, stored model.ServiceSpec) bool {
	from, to := stored.Task.NetworkMode, next.Task.NetworkMode
	return from != "" && to != from && to != model.DriverNone
}

func modeOpening(stored model.ServiceSpec) Opening {
	mode := stored.Task.NetworkMode
	return Opening{NetworkMode, "", "its place in network " + mode, "network_mode: bridge", "--network-rm " + mode}
}

// KeepContainer is KeepService for a container of a Compose project, and those of the same service that it replaces.
func KeepContainer(service string, next model.SandboxSpec, replaced []model.SandboxSpec) (model.SandboxSpec, []Opening, *Refusal) {
	object := "service " + service
	namesMode := false // a request has these modes as networks
	for _, a := range next.Networks {
		namesMode = namesMode || isPredefined(a, model.DriverBridge) || isPredefined(a, model.DriverNone) || isPredefined(a, model.DriverHost)
	}
	var ports []model.PortSpec
	for _, old := range replaced {
		ports = append(ports, old.Ports...)
		hadMode := old.Mode == model.ModeShared || old.Mode == model.ModeNone
		if hadMode && next.Mode == model.ModeNetworks && !namesMode {
			return next, nil, &Refusal{Opening{NetworkMode, object, "its network_mode", "", "swarmnet compose rm -sf " + service},
				"get a way out of its own"}
		}
	}
	var kept []Opening
	next.Ports, kept = keepAddresses(next.Ports, ports, hasAddress)
	for i := range kept {
		kept[i].Object = object
	}
	return next, kept, nil
}

func isPredefined(a model.NetworkAttachment, name string) bool {
	return string(a.Network) == name || a.Network == model.PredefinedNetworkID(name)
}
