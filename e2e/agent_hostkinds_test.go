package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// restartWith starts the daemon of n1 again with other flags.
func (p page) restartWith(flags ...string) {
	p.t.Helper()
	p.succeeds(p.Stop("n1", false))
	p.succeeds(p.Start(p.t.Context(), "n1", flags...))
	p.awaitContainerd("n1")
}

// storedBy checks which snapshotter has the files of a container.
func (p page) storedBy(snapshotter, name string) {
	p.t.Helper()
	p.sh("n1", "ctr -n swarmnet containers info $(swarmnet inspect -f '{{.ID}}' "+name+")",
		`"Snapshotter": "`+snapshotter+`"`)
}

// containerd loads its overlayfs snapshotter on top of another overlay, where the kernel refuses to mount it.
func TestContainersWhereOverlayCannotMount(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1}), t}}
	p.sh("n1", "cd "+p.Dir()+`/n1; mkdir -p lower upper work containerd
		mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay containerd`)
	p.withWhoami("n1")
	p.awaitContainerd("n1")
	p.types("n1", "run --rm"+quietWhoami+" sh -c 'echo started'", "started")
	p.types("n1", "service create --name web"+quietWhoami)
	p.awaitOutput("n1", "swarmnet doctor", `containers .* native snapshotter.* overlayfs cannot be mounted`)

	p.restartWith("--snapshotter", "overlayfs")
	p.awaitOutput("n1", "swarmnet doctor", `containers .*images cannot start here: overlayfs cannot be mounted`)
}

func TestContainersKeepTheirFilesWhenTheSnapshotterChanges(t *testing.T) {
	slowContainers(t)
	alsoOnContainerd2()
	p := upWithWhoami(t)
	p.refused("n1", 1, []string{`--snapshotter "zfs": expected auto, overlayfs or native`},
		"daemon", "--snapshotter", "zfs")
	p.types("n1", "run -d --name old"+quietWhoami)
	p.types("n1", "exec old -- sh -c 'echo first >/note'")
	p.storedBy("overlayfs", "old")

	p.restartWith("--snapshotter", "native")
	p.types("n1", "service create --name web"+quietWhoami)
	p.types("n1", "run -d --name copied"+quietWhoami)
	p.sh("n1", "swarmnet stop copied; echo second >/run/note; swarmnet cp /run/note copied:/")
	p.types("n1", "restart old")
	p.types("n1", "exec old -- cat /note", "first")
	p.storedBy("overlayfs", "old")
	p.storedBy("native", "copied")
	p.awaitOutput("n1", "swarmnet doctor", `containers .* native snapshotter`)

	p.restartWith("--snapshotter", "auto")
	p.types("n1", "restart copied")
	p.types("n1", "exec copied -- cat /note", "second")
	p.types("n1", "run -d --name new"+quietWhoami)
	p.storedBy("overlayfs", "new")
	p.sh("n1", "swarmnet service rm web; swarmnet rm -f old copied new")
	p.awaitContainers("n1", 0)
	p.types("n1", "rmi "+whoamiImage)
	for _, snapshotter := range []string{"native", "overlayfs"} {
		p.awaitOutput("n1", "ctr -n swarmnet snapshots --snapshotter "+snapshotter+" ls", "^KEY +PARENT +KIND$")
	}
}

// A Raspberry Pi boots like this.
func TestContainersWithoutTheMemoryCgroup(t *testing.T) {
	slowContainers(t)
	if !cgroup.MemoryDisabled() {
		t.Skip("needs a kernel that was booted with cgroup_disable=memory")
	}
	p := upWithWhoami(t)
	p.awaitContainerd("n1")
	p.types("n1", "service create -d --name limited --limit-memory 64m"+quietWhoami)
	p.awaitOutput("n1", "swarmnet service ps --no-trunc limited", "no suitable node .*it cannot limit memory")
	p.awaitOutput("n1", "swarmnet doctor", "cgroup_enable=memory")
	p.awaitOutput("n1", "swarmnet run --rm --memory 64m"+quietWhoami+" true 2>&1", "cgroup_enable=memory")
	p.types("n1", "service create --name web --limit-pids 100"+quietWhoami)
}
