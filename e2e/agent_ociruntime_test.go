package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/profiles/seccomp"
	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	"github.com/swarmnet/swarmnet/model"
)

// upWithCrun returns a node that uses crun. Unless engines is empty, it has the programs of that directory.
func upWithCrun(t *testing.T, engines string) page {
	t.Helper()
	needContainers(t, engines+"/usr/bin/crun")
	t.Parallel()
	config := lab.Config{Binary: binary, Managers: 1, DaemonArgs: []string{"--oci-runtime", "crun"}}
	p := page{cluster{labtest.Up(t, config), t}}
	p.sh("n1", oneCgroupVersion)
	if engines != "" {
		p.sh("n1", fmt.Sprintf("mount -t overlay -o 'lowerdir=%s/usr:/usr' none /usr", engines))
	}
	p.withWhoami("n1")
	return p
}

// runsBy asks an OCI runtime for a container. Neither runtime can read the records of the other.
func (p page) runsBy(runtime, name string) {
	p.t.Helper()
	id := p.types("n1", "inspect --format '{{.ID}}' "+name)
	p.sh("n1", runtime+" --root /run/containerd/runc/swarmnet state "+id, `"running"`)
}

func (p page) reportsBadCommands() {
	p.t.Helper()
	p.types("n1", "run -d --name target -v /etc/passwd:/file:ro"+echoing)
	p.sh("n1", "swarmnet exec target grep -w /file /proc/mounts", " ro,")
	for command, status := range map[string]int{
		"missing": 127, "/bin/missing": 127, "/etc/passwd": 126, "./etc/passwd": 126, "/etc": 126, "/etc/passwd/x": 126,
	} {
		p.fails(status, "run --rm"+quietWhoami+" "+command, command)
		p.fails(status, "exec target "+command, command)
	}
	p.fails(126, "exec target /etc", "permission denied") // Docker's CLI needs these words
	p.fails(126, "exec target /etc/passwd", "permission denied")
	p.rejects("missing", model.CauseNotFound, quietWhoami+" missing")
	p.rejects("refused", model.CauseNotExecutable, quietWhoami+" /etc/passwd")
	p.rejects("workdir", "", "--workdir /bin/sh/below"+quietWhoami)
}

func TestContainersReportBadCommandsWithCrun(t *testing.T) {
	longContainers(t)
	upWithCrun(t, "").reportsBadCommands()
}

func TestContainersWithALaterCrun(t *testing.T) {
	slowContainers(t)
	engines, _ := filepath.Abs("../.cache/later-engines") // make e2e SUITE=slow-containers unpacks them
	p := upWithCrun(t, engines)
	p.reportsBadCommands()
	p.allowsDockersFamilies()
	p.supervised("target")
}

func TestContainersSurviveAChangeOfTheOCIRuntime(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithCrun(t, "")
	p.refused("n1", 1, []string{`--oci-runtime "kata": expected runc or crun`}, "daemon", "--oci-runtime", "kata")
	p.types("n1", "run -d --name first"+echoing)
	p.runsBy("crun", "first")
	p.types("n1", "service create --name web --health-cmd 'echo >>/checks' --health-interval 500ms"+quietWhoami)
	task := p.types("n1", "service ps -q web")
	p.sh("n1", containerRoute+"../info", `"DefaultRuntime":"crun"`)
	p.awaitOutput("n1", "swarmnet doctor", `containers .* and crun`)

	p.restartWith("--log-level", "info") // the default is runc, although crun is installed
	p.types("n1", "run -d --name second"+echoing)
	p.runsBy("runc", "second")
	p.runsBy("crun", "first")
	p.supervised("first")
	p.types("n1", "start first")
	p.runsBy("runc", "first")
	p.types("n1", "exec "+task+" busybox rm /checks")
	p.awaitOutput("n1", "swarmnet exec "+task+" ls /checks", "^/checks$")

	p.restartWith("--oci-runtime", "crun")
	p.supervised("second")
	p.gives("service ps -q web", task)
	p.types("n1", "rm -f first second && swarmnet service rm web")
	p.awaitContainers("n1", 0)
	p.awaitRuntimeShims(0)
}

// A node does not fall back to runc.
func TestContainersBlameAMissingCrun(t *testing.T) {
	slowContainers(t)
	p := upWithCrun(t, "")
	p.sh("n1", "mount --bind /dev/null /usr/bin/crun")
	p.awaitOutput("n1", "swarmnet doctor", `containers .* crun is not installed`)
	p.fails(125, "run --rm"+quietWhoami+" true", "crun")
	p.rejects("web", model.CauseRuntime, quietWhoami)
	p.sh("n1", "umount /usr/bin/crun")
	p.types("n1", "service create --name web"+quietWhoami)
}

// The node keeps the machine's cgroups. doctor must blame them if crun refuses them, and only then.
func TestContainersDoctorAgreesWithCrunOnCgroups(t *testing.T) {
	slowContainers(t)
	needContainers(t, "crun")
	p := upWithWhoami(t)
	p.restartWith("--oci-runtime", "crun")
	finding := `containers .* and crun`
	if _, err := p.Swarmnet(t.Context(), "n1", strings.Fields("run --rm"+quietWhoami+" true")...); err != nil {
		t.Log(err)
		finding = `containers .* crun does not support hybrid cgroups`
	}
	p.awaitOutput("n1", "swarmnet doctor", finding)
}

func TestContainersGetDockersAddressFamilies(t *testing.T) {
	longContainers(t)
	upWithWhoami(t).allowsDockersFamilies()
}

func dockerAllowsFamily(family uint64) bool {
	return slices.ContainsFunc(seccomp.DefaultProfile().Syscalls, func(rule *seccomp.Syscall) bool {
		if rule.Names[0] != "socket" {
			return false
		}
		arg := rule.Args[0]
		named := arg.Op == specs.OpEqualTo && family == arg.Value
		inRange := arg.Op == specs.OpLessThan && family < arg.Value
		return named || inRange
	})
}

// allowsDockersFamilies compares the kernel's verdicts on socket(2) with Docker's seccomp profile. The type of each
// socket is invalid, so a call that passes the filter fails before the kernel loads a module for its family.
func (p page) allowsDockersFamilies() {
	p.t.Helper()
	needContainers(p.t, "/usr/bin/perl")
	var want []string
	for family := range uint64(128) {
		if dockerAllowsFamily(family) {
			want = append(want, fmt.Sprint(family))
		}
	}
	image := labimage.New(map[string]any{}, imagetest.HostFiles(p.t, "/usr/bin/perl"))
	archive := filepath.Join(p.Dir(), "perl.tar")
	p.succeeds(os.WriteFile(archive, image.Archive("perl:1"), 0o644))
	p.types("n1", "image load -i "+archive)
	p.gives(fmt.Sprintf(`run --rm --network none --image perl:1 perl -e '
		for $high (0, map { 1 << $_ } 7..63) {
			for (0..127) { syscall(%d, $high | $_, -1, 0); print $high | $_, " " if $! != %d }
		}'`, unix.SYS_SOCKET, unix.EPERM), strings.Join(want, " "))
}
