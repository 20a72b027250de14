package specflags

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet"
	"github.com/swarmnet/swarmnet/cli/dockerview"
)

const listFile = "cli/internal/specflags/fields_test.go"

const (
	onlySandboxes = "only sandboxes have it"
	onlyServices  = "only services have it"
	notInDocker   = "Docker has no such field"
	forManagers   = "the managers act on it"
	byOps         = "internal/ops sets it"
)

var withoutFlag = exceptions{
	"Task.Secrets.Version":      "the managers choose it",
	"Task.Mounts.DockerAPI":     "the managers set it by a label",
	"DockerForm":                "Docker's API sets it",
	"Task.Placement.Platforms":  byOps,
	"Task.Templates":            byOps,
	"Task.Stdin":                onlySandboxes,
	"Task.TTY":                  onlySandboxes,
	"Task.Health.ReportOnly":    onlySandboxes,
	"Networks.EndpointSettings": onlySandboxes,
	"Ports.PublishedTo":         onlySandboxes,
}

var (
	withoutCreateFlag = exceptions{"Task.ForceUpdate": "a new service has no tasks to replace"}
	withoutUpdateFlag = exceptions{"Name": "a service keeps its name", "Mode": "a service keeps its mode"}
)

var notInServiceView = exceptions{
	"DockerForm":                  "it has no effect",
	"Task.Mounts.DockerAPI":       notInDocker,
	"KeepAddresses":               notInDocker,
	"Task.NodeLoss":               notInDocker,
	"AllowFrom":                   notInDocker,
	"Task.Container.Pull":         notInDocker,
	"Task.Templates":              notInDocker,
	"Task.Container.Devices":      notInDocker,
	"Task.Container.ShmSizeBytes": notInDocker,
	"Task.Health.ReportOnly":      onlySandboxes,
	"Networks.EndpointSettings":   onlySandboxes,
	"Ports.PublishedTo":           onlySandboxes,
	"Ports.HostIP":                notInDocker,
}

var notInContainerView = exceptions{
	"Task.Container.Pull":         notInDocker,
	"Task.Health.ReportOnly":      "it is set for every sandbox",
	"Task.Mounts.DockerAPI":       onlyServices,
	"Task.ForceUpdate":            onlyServices,
	"Task.Templates":              onlyServices,
	"Task.Secrets":                onlyServices,
	"Task.Placement":              onlyServices,
	"Task.Resources.Reservations": onlyServices,
	"Task.NodeLoss":               onlyServices,
	"Task.Restart.Delay":          onlyServices,
	"Task.Restart.Window":         onlyServices,
}

var notForAgents = exceptions{
	"Task.Secrets.Version":        "internal/secrets finds the content by it",
	"Task.ForceUpdate":            forManagers,
	"Task.Placement":              forManagers,
	"Task.Templates":              forManagers,
	"Task.Resources.Reservations": forManagers,
	"Task.Restart.Window":         forManagers,
	"Task.NodeLoss.Action":        forManagers,
	"Task.Hosts":                  "dns/records writes the entries into the hosts file",
	"Task.Privileges.CapDrop":     "the executors call Privileges.Capabilities",
}

// samples are tried as the value of every flag. A flag with a syntax of its own needs one here.
var samples = strings.Fields(`true 7 0.5 7s 64m a=b 192.0.2.7 db:192.0.2.7 kill nofile=1:2 80/path net,alias=a
	no-new-privileges spread=node.labels.a /a:size=1m,mode=7,uid=1,gid=1,exec,ro type=bind,source=/a,target=/b
	name=a,published=1,target=2,protocol=udp,mode=host,ip=192.0.2.7 /a:/b:r max-size=1m max-file=3
	src=a,dst=/b,volume-nocopy,volume-subpath=c,volume-label=d,volume-opt=type=e,volume-opt=device=f,volume-opt=o=g
	type=bind,src=/a,dst=/b,bind-propagation=rslave,bind-create-src a,uid=1,gid=1,mode=7 a,env=B node.labels.a`)

// No field of a service's spec is forgotten on its way from the command line to the node, or back.
func TestEveryFieldOfAServiceSpec(t *testing.T) {
	ofTask := slices.DeleteFunc(slices.Clone(leaves), func(l leaf) bool { return !l.ofTask() })
	flags := func(command Command, name string, own exceptions) func(*testing.T) {
		return func(t *testing.T) {
			all, set := maps.Clone(withoutFlag), setByFlags(t, command)
			maps.Copy(all, own)
			all.check(t, leaves, func(l leaf) bool { return set[l.path] }, "is set by no flag of `"+name+"`: "+
				"add a row to cli/internal/specflags/table.go (and to samples, for a new syntax)")
		}
	}
	t.Run("has a flag in create", flags(Create, "service create", withoutCreateFlag))
	t.Run("has a flag in update", flags(Update, "service update", withoutUpdateFlag))
	t.Run("shows in Docker's service", func(t *testing.T) {
		notInServiceView.check(t, leaves, showsIn(t, func(s swarmnet.ServiceSpec) any {
			return dockerview.Service(swarmnet.Service{Spec: s}, swarmnet.ServiceStatus{}, nil)
		}), "does not show in Docker's view of a service: add it to cli/dockerview/spec.go")
	})
	t.Run("shows in Docker's container", func(t *testing.T) {
		notInContainerView.check(t, ofTask, showsIn(t, func(s swarmnet.ServiceSpec) any {
			return dockerview.Container(swarmnet.Sandbox{Spec: swarmnet.SandboxSpec{Task: s.Task}}, nil, nil)
		}), "does not show in Docker's view of a container: add it to cli/dockerview/spec.go")
	})
	t.Run("reaches the executor", func(t *testing.T) {
		read := fieldsRead(t, "github.com/swarmnet/swarmnet/agent/...")
		notForAgents.check(t, ofTask, func(l leaf) bool { return read[l.owner.Name()+"."+l.name()] },
			"is read nowhere below agent/: use it in agent/executor/process and agent/executor/containerd")
	})
}

// showsIn returns a function that reports whether a view changes if only one leaf is set.
func showsIn(t *testing.T, view func(swarmnet.ServiceSpec) any) func(leaf) bool {
	return func(l leaf) bool {
		var s swarmnet.ServiceSpec
		text := func() string {
			b, err := json.Marshal(view(s))
			if err != nil {
				t.Fatal(err)
			}
			return string(b)
		}
		field := l.reach(&s)
		if l.path == "MaxConcurrent" {
			s.Mode = swarmnet.ReplicatedJob
		}
		before := text()
		fill(t, field)
		return text() != before
	}
}

// setByFlags gives each flag each sample, and returns the paths of the leaves that this changes.
func setByFlags(t *testing.T, command Command) map[string]bool {
	apply := func(line []string, program ...string) (swarmnet.ServiceSpec, error) {
		f := Add(&cobra.Command{}, command, Lookups{})
		if err := f.cmd.ParseFlags(line); err != nil {
			return swarmnet.ServiceSpec{}, err
		}
		if command == Create {
			return f.ServiceSpec(program)
		}
		s := swarmnet.DefaultServiceSpec()
		err := f.Apply(&s, program)
		return s, err
	}
	set := map[string]bool{}
	// from returns a function that notes the leaves that more arguments change after those of line.
	from := func(line ...string) func(more []string, program ...string) {
		before, err := apply(line)
		if err != nil {
			t.Fatal(err)
		}
		return func(more []string, program ...string) {
			after, err := apply(slices.Concat(line, more), program...)
			if err != nil || reflect.DeepEqual(before, after) {
				return
			}
			for _, l := range leaves {
				set[l.path] = set[l.path] || l.differs(before, after)
			}
		}
	}
	alone, prepared := from(), from("--image=a", "--health-tcp=1") // some flags need these
	ofImage := from("--image=a")
	alone(nil, "program")
	prepared(nil, "argument")
	f, rows := Add(&cobra.Command{}, command, Lookups{}), newDraft(&swarmnet.ServiceSpec{}).table(Lookups{})
	for _, fl := range f.flags {
		for _, sample := range slices.Concat(samples, rows[fl.row].value.words) {
			if fl.removes || f.cmd.Flags().Set(fl.name, sample) != nil { // the flag has another type
				continue
			}
			try := prepared
			if fl.group == healthKind {
				try = alone
			}
			try([]string{"--" + fl.name + "=" + sample})
			ofImage([]string{"--" + fl.name + "=" + sample})
		}
	}
	return set
}
