package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// withVolume is an image with a VOLUME on /data and the label keep.
const withVolume = "localhost/volume:1"

func (d dockerNode) loadWithVolume() {
	d.startContainerd("n1")
	d.load("volume:1", map[string]any{
		"Volumes": setOf("/data"), "Labels": map[string]string{"keep": ""}, "Cmd": []string{"sleep", "1d"},
		"StopSignal": "SIGKILL",
	}, seeded...)
}

func TestContainersKeepTheirData(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker", "docker-compose")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1)}}
	d.loadWithVolume()
	for _, cli := range []string{"C=docker I=" + withVolume, "C=swarmnet I=--image=" + withVolume} {
		d.anonymousVolumes(cli + "\n")
	}
	t.Run("Compose", func(t *testing.T) {
		d := dockerNode{page{cluster{d.Lab, t}}}
		d.composeUp("1")
		d.says("docker exec db sh -c 'echo a >/db/f; echo b >/data/f'", "")
		d.composeUp("2")
		d.says("docker exec db sh -c 'echo $V; cat /db/f /data/f'; docker volume ls -q | wc -l", "2 a b 2")
	})
}

func (d dockerNode) anonymousVolumes(cli string) {
	const count = "; $C volume ls -q -f label=com.docker.volume.anonymous | grep -cE '^[0-9a-f]{64}$'"
	d.says(cli+`$C run --name one -l env=prod -l app=shop -v /db --mount type=volume,dst=/m $I \
		sh -c 'echo a >>/db/f; cat /db/f /data/seed'; $C start -a one`+count, "a seed a a seed 3")
	const name = `$C inspect -f '{{range .Mounts}}{{if eq .Destination "/db"}}{{.Name}}{{end}}{{end}}' one`
	cli += "V=" + d.tells(cli+name) + "\n"
	d.says(cli+`for f in 'label=env=test --filter label=app=shop' 'label!=keep'; do
		$C container prune -f --filter $f >/dev/null; done
		$C ps -a -f label=keep -f volume=$V -f ancestor=`+withVolume+` --format {{.Names}}
		$C ps -aq -f ancestor=localhost/volume:other`, "one")

	// The volume on /db stays, at first because another container has it, then because that has it by its name.
	d.says(cli+"$C run --name two -v $V:/db $I true; $C rm -v one"+count, "one 2")
	d.says(cli+"$C rm two; $C run --rm -v $V:/db $I cat /db/f"+count, "two a a 2")
	d.says(cli+"$C run --rm $I nosuch 2>/dev/null"+count, "2")
	d.says(cli+"docker volume prune -f >/dev/null"+count, "0")
}

// composeUp creates or recreates the container db, with a value of the variable V.
func (d dockerNode) composeUp(value string) {
	d.t.Helper()
	d.bash("n1", dockerAPI+`echo '{version: "3", services: {db: {image: "`+withVolume+`", container_name: db,
  network_mode: none, volumes: [/db], environment: [V=`+value+`]}}}' >/run/compose.yml
		docker-compose -f /run/compose.yml up -d`)
}

func TestContainersUpgradeNamesVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker", "docker-compose")
	release := releasedProgram(t, "SWARMNET_LEVEL4")
	t.Parallel()
	d := dockerNode{page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}}}
	d.startDaemon("n1")
	d.loadWithVolume()
	d.stopDaemon("n1")
	d.succeeds(d.StartVersion(t.Context(), "n1", release))
	const writes = " sh -c 'echo a >>/db/f; echo b >>/data/f; cat /db/f /data/f'"
	d.composeUp("1")
	d.says("docker exec db"+writes+"; docker run --name stopped -v /db "+withVolume+writes, "a b a b")
	pid := d.tells("docker inspect -f {{.State.Pid}} db")

	d.stopDaemon("n1")
	d.startDaemon("n1")
	d.says("docker exec db"+writes+"; docker inspect -f {{.State.Pid}} db; docker volume ls -q | wc -l",
		"a a b b "+pid+" 4")
	d.says("docker start -a stopped; docker rm -v stopped; docker volume ls -q | wc -l", "a a b b stopped 2")
	d.composeUp("2")
}
