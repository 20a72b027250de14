package e2e

import (
	"strings"
	"testing"
)

func TestContainersCopyPauseAndSave(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1)}}
	d.startContainerd("n1")
	d.must("n1", "load", "-i", imageArchive(t, appImage, appOf(t, "one")))
	says := func(script, want string) {
		t.Helper()
		d.says("cd /run/w; "+script, want)
	}
	d.sh("n1", "mkdir -p /run/w/dir /run/w/ro; cd /run/w; echo a >dir/a; echo node >outside; chown 7 dir/a")

	t.Log("before the first start, and through a restart of the daemon")
	says(`docker volume create -o type=none -o o=bind -o device=/run/w/dir device
		docker create --name box --init -v data:/data -v device:/device -v /run/w/ro:/ro:ro -v /proc:/hostproc:ro \
			--entrypoint sleep $APP 1d >/dev/null
		docker cp dir box:/new; docker cp -a dir/a box:/data/b; swarmnet cp dir/. box:/tmp
		swarmnet cp box:/device/a - | tar xO`, "device a")
	d.stopDaemon("n1")
	d.startDaemon("n1")
	says(`docker run --rm $APP; docker start box; docker exec box cat /new/a /data/b /data/version
		docker exec box busybox stat -c %u /new/a /data/b /tmp/a`, "entry cmd box a a one 7 1000 0")

	t.Log("links stay inside, whether it runs or not")
	says(`docker exec -u 0 box sh -c 'mkdir -p /run/w; busybox ln -s /run/w /abs; busybox ln -s ../../../run/w /rel'`,
		"")
	for _, next := range []string{"stop", "start"} {
		for _, cp := range []string{"docker cp", "swarmnet cp"} {
			says(strings.ReplaceAll(`rm -rf got; CP dir/a box:/abs/outside; CP box:/rel/outside got; cat got outside
				rm got; CP -L box:/abs got; ls got; CP box:/data/. got; CP box:/new/ got; cat got/version got/new/a
				for wrong in 'box:/hostproc/1/root/run/w/outside x' 'box:/none x' 'dir box:/ro' 'dir box:/data/b' \
					'dir/a box:/no/such' '- box:/tmp'; do CP $wrong 2>/dev/null <outside; echo $?; done`, "CP", cp),
				"a node outside one a 1 1 1 1 1 1")
		}
		says("docker "+next+" box", "box")
	}

	t.Log("an archive that is cut off leaves the old file; holes stay holes")
	for _, cp := range []string{"docker cp", "swarmnet cp"} {
		says(strings.ReplaceAll(`head -c 99999 /dev/zero >a; tar cf a.tar a; head -c 9999 a.tar >cut.tar
			CP - box:/new <cut.tar 2>&1 | grep -o incomplete; docker exec box sh -c 'busybox ls -A /new; cat /new/a'
			truncate -s 1T holes; tar cS holes | CP - box:/data; docker exec box busybox stat -c '%s %b' /data/holes`,
			"CP", cp), "incomplete a a 1099511627776 0")
	}

	t.Log("pause")
	d.tells(`docker pause box; docker ps -f status=paused; docker pause box; swarmnet exec box true
		docker cp box:/data/version - | tar xO; docker events --since 1h --until $(date +%s.%N)`,
		"(Paused)", "already paused", "unpause it first", "one", "container pause")
	says(`format='{{.State.Status}} {{.Path}} {{.Image}} {{.Config.Env}} {{range .Mounts}}{{.Source}} {{end}}'
		diff <(docker inspect -f "$format" box) <(swarmnet inspect -f "$format" box) && echo same`, "same")
	says(`docker unpause box; docker exec box echo on
		for end in stop kill; do docker pause box; docker $end box; docker wait box; docker start box; done`,
		"box on box box 138 box box box 137 box")

	t.Log("tag, save and df")
	says(`docker tag $APP b:1; swarmnet tag b:1 b:2; docker save b >b.tar; swarmnet save -o same.tar b:1 b:2
		swarmnet save -o b.tar none 2>/dev/null; cmp b.tar same.tar; docker rmi b:1 b:2
		docker system df --format '{{.TotalCount}}/{{.Active}}'`, "Untagged: b:1 Untagged: b:2 1/1 1/1 2/2 0/0")
	says(`docker pause box; docker rm -f box; docker rmi $APP >/dev/null; docker load -i b.tar; docker run --rm b:2
		docker cp dir $(docker create --name never b:1):/; docker rm never`,
		"box box Loaded image: b:1 Loaded image: b:2 entry cmd never")
	d.awaitContainers("n1", 0)
}
