package cli

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/specflags"
	"github.com/swarmnet/swarmnet/model"
)

// update applies the arguments of service update to a spec. They include the service's name.
func update(s *model.ServiceSpec, args ...string) error {
	cmd := &cobra.Command{}
	f := specflags.Add(cmd, specflags.Update, specflags.Lookups{})
	if err := cmd.ParseFlags(args); err != nil {
		return err
	}
	return f.Apply(s, cmd.Flags().Args()[1:])
}

// confined applies flags of service update to a spec that has one setting of each kind.
func confined(args ...string) (model.TaskSpec, error) {
	t := model.TaskSpec{
		Command: []string{"true"}, Resources: model.TaskResources{Limits: model.Limits{Pids: 5}},
		Ulimits: []model.Ulimit{{Name: "core"}}, Sysctls: map[string]string{"net.a": "1"},
		Mounts: []model.Mount{{Target: "/tmp"}}, Privileges: model.Privileges{CapAdd: []string{"CAP_KILL"}},
	}
	s := model.ServiceSpec{Task: t}
	err := update(&s, append(args, "web")...)
	return s.Task, cmp.Or(err, s.Task.Validate())
}

func TestConfineFlags(t *testing.T) {
	for _, c := range [][2]string{
		{"--limit-cpu .29 --limit-memory 1.5GiB --reserve-memory 010k", "{{290000000 1610612736 5} {0 10240}}"},
		{"--limit-pids -1", "{{0 0 4194304} {0 0}}"},
		{"--ulimit-add core=1:unlimited --ulimit-add nproc=7", "[{core 1 -1} {nproc 7 7}]"},
		{"--sysctl-rm net.a --sysctl-add kernel.sem=1", "map[kernel.sem:1]"},
		{"--mount-rm /tmp/ --tmpfs-add /run/:size=1k,mode=7,uid=3,exec",
			"[{tmpfs  /run false {1024 7 3 0 true}  false  false  <nil>}]"},
		{`--mount-add type=bind,"src=/a,b",dst=/tmp,ro`,
			"[{bind /a,b /tmp true {0 0 0 0 false}  false  false  <nil>}]"},
		{"--cap-drop kill", "{[] [CAP_KILL] <nil>}"},
		{"--cap-drop all --cap-add cap_chown", "{[CAP_CHOWN] [ALL] <nil>}"},
		{"--cap-add RESET", "{[] [] <nil>}"},

		{"--limit-memory 512", "512 bytes is too low"},
		{"--limit-memory -1", "a size such as"},
		{"--limit-memory 99999p", "a size such as"},
		{"--limit-cpu 0.0000000001", "too low"},
		{"--limit-cpu 1,5", "a number of processors"},
		{"--limit-cpu 1 --reserve-cpu 2", "above the limit"},
		{"--ulimit-add nofile=-1:5", "above the hard limit"},
		{"--ulimit-add files=5", "does not exist"},
		{"--ulimit-rm nofile", "no such entry"},
		{"--sysctl-add vm.swappiness=1", "the whole host"},
		{"--sysctl-add net/core/somaxconn=1", "not the name of a sysctl"},
		{"--sysctl-add net.ipv4.conf.all.rp_filter=1", "swarmnet sets it"},
		{"--sysctl-add net.ipv6.conf.eth0.disable_ipv6=1", "set net.ipv6.conf.all.disable_ipv6"},
		{"--sysctl-add net.b", "needs a value"},
		{"--tmpfs-add tmp", "absolute path"},
		{"--mount-add src=data,dst=/data", "needs an image"},
		{"--cap-add kill --cap-drop KILL", "both added and dropped"},
		{"--cap-add flying", "does not exist"},
		{"--security-opt seccomp=unconfined", "requires --image"},
		{"--placement-pref-add node.labels.zone", "spread=node.labels.NAME"},
		{"--oom-score-adj 1001", "from -1000 to 1000"},
	} {
		s, err := confined(strings.Fields(c[0])...)
		got := fmt.Sprint(s.Resources, s.Ulimits, s.Sysctls, s.Mounts, s.Privileges)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c[1]) {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
	}
}

func FuzzConfineFlags(f *testing.F) {
	for _, s := range []string{"1.5g", "nofile=1:2", "/a:size=1m,ro", "type=bind,src=/a,dst=/b", "net.a=\n", "/a\nb"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, value string) {
		for flag := range strings.FieldsSeq(`limit-cpu limit-memory limit-pids ulimit-add sysctl-add tmpfs-add mount-add
			cap-add security-opt placement-pref-add device-add log-opt`) {
			if _, err := confined("--"+flag, value); err != nil && strings.Contains(err.Error(), "\n") {
				t.Fatalf("--%s %q: the error has several lines: %v", flag, value, err)
			}
		}
	})
}
