package specflags

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	dcontainer "github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
)

const (
	listFile = "cmd/internal/cli/specflags/fields_test.go"
	everyKey = "client/docker/compose/testdata/every-key.yml"
)

const (
	onlySandboxes = "only sandboxes have it"
	onlyServices  = "only services have it"
	notInDocker   = "Docker has no such field"
	forManagers   = "the managers act on it"
	forPolicies   = "policies see the run as its service by it"
	needsAnImage  = "a new service of Docker needs an image"
	byOps         = "client/ops sets it"
)

var withoutFlag = exceptions{
	"Task.RunOf":                byOps,
	"Task.NodeLoss.Implied":     "the managers set it",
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
	withoutUpdateFlag = exceptions{
		"Name": "a service keeps its name", "Mode": "a service keeps its mode",
		"Task.NetworkMode": "package cli sets it from --network-add, after --network-rm",
	}
)

var notInAPI = exceptions{
	"Task.Health.TCPPort":                  notInDocker,
	"Task.Health.HTTPPath":                 notInDocker,
	"Task.Mounts.Tmpfs.UID":                notInDocker,
	"Task.Mounts.Tmpfs.GID":                notInDocker,
	"Task.RunOf":                           notInDocker,
	"Task.Container.HostAccess.Privileged": notInDocker,
	"Task.Container.HostAccess.PID":        notInDocker,
	"Task.Container.HostAccess.IPC":        notInDocker,
	"Task.Container.CDIDevices":            notInDocker,
	"Task.Container.HostAccess.AppArmor":   "Docker shows only whether it is disabled",

	"Task.Container.PullChosen":   notInDocker,
	"Task.Health.Defaults":        notInDocker,
	"DockerForm":                  "it has no effect",
	"Task.Mounts.DockerAPI":       notInDocker,
	"KeepAddresses":               notInDocker,
	"Task.NodeLoss":               notInDocker,
	"Task.ReportUnhealthy":        notInDocker,
	"AllowFrom":                   notInDocker,
	"Task.Container.Pull":         notInDocker,
	"Task.Templates":              notInDocker,
	"Task.Container.Devices":      notInDocker,
	"Task.Container.ShmSizeBytes": notInDocker,
	"Task.Health.ReportOnly":      onlySandboxes,
	"Networks.EndpointSettings":   onlySandboxes,
	"Ports.PublishedTo":           onlySandboxes,
	"Ports.HostIP":                notInDocker,
	"Ports.PrefixLen":             notInDocker,
	"Ports.OneFamily":             notInDocker,
}

var notInContainerView = exceptions{
	"Task.Health.TCPPort":         notInDocker,
	"Task.Health.HTTPPath":        notInDocker,
	"Task.Mounts.Tmpfs.UID":       notInDocker,
	"Task.Mounts.Tmpfs.GID":       notInDocker,
	"Task.Restart.MaxAttempts":    "Docker shows it only with on-failure",
	"Task.RunOf":                  onlyServices,
	"Task.NetworkMode":            onlyServices,
	"Task.Container.PullChosen":   notInDocker,
	"Task.Container.Pull":         notInDocker,
	"Task.Health.ReportOnly":      "it is set for every sandbox",
	"Task.Mounts.DockerAPI":       onlyServices,
	"Task.ForceUpdate":            onlyServices,
	"Task.Templates":              onlyServices,
	"Task.Secrets":                onlyServices,
	"Task.Placement":              onlyServices,
	"Task.Resources.Reservations": onlyServices,
	"Task.NodeLoss":               onlyServices,
	"Task.ReportUnhealthy":        onlyServices,
	"Task.Restart.Delay":          onlyServices,
	"Task.Restart.Window":         onlyServices,
}

var notInStackFiles = exceptions{
	"Task.RunOf":                byOps,
	"Task.NodeLoss.Implied":     "the managers set it",
	"DockerForm":                "Docker's API sets it",
	"MaxConcurrent":             "as in Docker, a job of a stack runs all its replicas at once",
	"Task.Command":              needsAnImage,
	"Task.ForceUpdate":          "it is a counter of updates",
	"Task.Placement.Platforms":  "the deploy takes them from the image",
	"Task.Secrets.Version":      "the deploy chooses it",
	"Task.Mounts.DockerAPI":     "the managers set it by a label",
	"Task.Health.ReportOnly":    onlySandboxes,
	"Networks.EndpointSettings": onlySandboxes,
	"Ports.PublishedTo":         onlySandboxes,
}

var notFromAPI = notInAPI.and(exceptions{"Task.Command": needsAnImage, "Task.Secrets.Env": notInDocker})

var notForAgents = exceptions{
	"Task.RunOf.Service":                   forPolicies,
	"Task.RunOf.Name":                      forPolicies,
	"Task.RunOf.Labels":                    forPolicies,
	"Task.RunOf.Global":                    "templates are expanded with it",
	"Task.NodeLoss.Implied":                forManagers,
	"Task.Health.Defaults":                 "the runner calls HealthCheck.WithImage",
	"Task.Secrets.Version":                 "internal/spec/secrets finds the content by it",
	"Task.ForceUpdate":                     forManagers,
	"Task.Placement":                       forManagers,
	"Task.Templates":                       forManagers,
	"Task.Resources.Reservations.NanoCPUs": forManagers,
	"Task.Restart.Window":                  forManagers,
	"Task.NodeLoss.Action":                 forManagers,
	"Task.Hosts":                           "overlay/dns/records writes the entries into the hosts file",
	"Task.Privileges.CapDrop":              "the executors call Privileges.Capabilities",
}

// samples are tried as the value of every flag. A flag with a syntax of its own needs one here.
var samples = strings.Fields(`true 7 0.5 7s 64m a=b 192.0.2.7 db:192.0.2.7 kill nofile=1:2 80/path
	net,alias=a,ip=192.0.2.7
	host seccomp=unconfined apparmor=a service:a
	no-new-privileges spread=node.labels.a /a:size=1m,mode=7,uid=1,gid=1,exec,ro type=bind,source=/a,target=/b
	target=2,ip=100.64.0.0/10 target=2,ip=0.0.0.0
	name=a,published=1,target=2,protocol=udp,mode=host,ip=192.0.2.7 /a:/b:r max-size=1m max-file=3 none
	src=a,dst=/b,volume-nocopy,volume-subpath=c,volume-label=d,volume-opt=type=e,volume-opt=device=f,volume-opt=o=g
	type=bind,src=/a,dst=/b,bind-propagation=rslave,bind-create-src a,uid=1,gid=1,mode=7 a,env=B node.labels.a`)

// withCheckCommand gives a health check a command, because Docker shows no other check.
func withCheckCommand(t model.TaskSpec) model.TaskSpec {
	if h := t.Health; h != nil {
		t.Health = new(*h)
		t.Health.Command = append([]string{"check"}, h.Command...)
	}
	return t
}

// No field of a service's spec is forgotten on its way from the command line to the node, or back.
func TestEveryFieldOfAServiceSpec(t *testing.T) {
	testenv.Heavy(t)
	ofTask := slices.DeleteFunc(slices.Clone(leaves), func(l leaf) bool { return !l.ofTask() })
	flags := func(command Command, name string, own exceptions) func(*testing.T) {
		return func(t *testing.T) {
			all, set := withoutFlag.and(own), setByFlags(t, command)
			all.check(t, leaves, func(l leaf) bool { return set[l.path] }, "is set by no flag of `"+name+"`: "+
				"add a row to cmd/internal/cli/specflags/table.go (and to samples, for a new syntax)")
		}
	}
	t.Run("has a flag in create", flags(Create, "service create", withoutCreateFlag))
	t.Run("has a flag in update", flags(Update, "service update", withoutUpdateFlag))
	t.Run("shows in Docker's container", func(t *testing.T) {
		notInContainerView.check(t, ofTask, showsIn(t, func(s model.ServiceSpec) any {
			spec := model.SandboxSpec{Task: withCheckCommand(s.Task)}
			config, host := dockerspec.SandboxToDocker(spec, dcontainer.Config{})
			return []any{config, host}
		}), "does not show in Docker's view of a container: add it to client/docker/dockerspec/sandboxtodocker.go")
	})
	stack := stackOfEveryKey(t)
	t.Run("has a key in stack files", func(t *testing.T) {
		notInStackFiles.check(t, leaves, setInAny(stack), "is set by no stack file: add a key to "+
			"client/docker/compose/keys.go, read it in service.go or translate.go, and use it in "+everyKey)
	})
	t.Run("shows in Docker's API", func(t *testing.T) {
		notInAPI.check(t, leaves, showsIn(t, func(s model.ServiceSpec) any {
			s.Task = withCheckCommand(s.Task)
			return dockerspec.ToDocker(s)
		}), "does not show in Docker's API: add it to client/docker/dockerspec/todocker.go")
	})
	t.Run("is read from Docker's API", func(t *testing.T) {
		job := model.DefaultServiceSpec() // has what no stack file can set
		job.Mode, job.MaxConcurrent, job.Task.ForceUpdate = model.ReplicatedJob, 7, 1
		job.Task.Container = &model.Container{Image: "a"}
		job.Task.Secrets = []model.SecretRef{{Name: "a", Version: "1"}}
		job.Task.Placement.Platforms = []string{"linux/amd64"}
		var read []model.ServiceSpec
		for _, s := range append(stack, job) {
			back, _, err := dockerspec.FromDocker(dockerspec.ToDocker(s), model.ServiceSpec{})
			if err != nil {
				t.Fatal(err)
			}
			read = append(read, back)
		}
		except := maps.Clone(notFromAPI)
		delete(except, "Task.Templates")                     // it follows from the other fields
		delete(except, "Task.Container.HostAccess.AppArmor") // a service's only profile is unconfined
		except.check(t, leaves, setInAny(read), "of "+everyKey+" is lost on its way through Docker's API: "+
			"read it in client/docker/dockerspec/service.go or container.go")
	})
	t.Run("reaches the executor", func(t *testing.T) {
		read := fieldsRead(t, "../../../../agent/...") // an import path would need all modules, and so a network
		notForAgents.check(t, ofTask, func(l leaf) bool { return read[l.owner.Name()+"."+l.name()] },
			"is read nowhere below agent/: use it in agent/executor/process and agent/executor/containerd")
	})
}

// stackOfEveryKey returns the services of the stack file that uses every key.
func stackOfEveryKey(t *testing.T) (specs []model.ServiceSpec) {
	file, _ := filepath.Abs("../../../../" + everyKey)
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	files := composetest.New(filepath.Join(filepath.Dir(file), "public"), string(text))
	files.Options.AllowPrivileged = true
	_, stack, err := files.Read()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range stack.Services {
		specs = append(specs, s.Spec)
	}
	return specs
}

// setInAny returns a function that reports whether a leaf is neither zero nor the default in one of the specs.
func setInAny(specs []model.ServiceSpec) func(leaf) bool {
	return func(l leaf) bool {
		return slices.ContainsFunc(specs, func(s model.ServiceSpec) bool {
			return l.differs(s, model.ServiceSpec{}) && l.differs(s, model.DefaultServiceSpec())
		})
	}
}

// showsIn returns a function that reports whether a view changes if only one leaf is set.
func showsIn(t *testing.T, view func(model.ServiceSpec) any) func(leaf) bool {
	return func(l leaf) bool {
		var s model.ServiceSpec
		text := func() string {
			b, err := json.Marshal(view(s))
			if err != nil {
				t.Fatal(err)
			}
			return string(b)
		}
		field := l.reach(&s)
		if l.path == "MaxConcurrent" {
			s.Mode = model.ReplicatedJob
		}
		before := text()
		fill(t, field)
		return text() != before
	}
}

// setByFlags gives each flag each sample, and returns the paths of the leaves that this changes.
func setByFlags(t *testing.T, command Command) map[string]bool {
	apply := func(line []string, program ...string) (model.ServiceSpec, error) {
		f := Add(&cobra.Command{}, command, Lookups{})
		if err := f.cmd.ParseFlags(line); err != nil {
			return model.ServiceSpec{}, err
		}
		if command == Create {
			return f.ServiceSpec(program)
		}
		s := model.DefaultServiceSpec()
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
	f, rows := Add(&cobra.Command{}, command, Lookups{}), newDraft(&model.ServiceSpec{}).table(Lookups{})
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
