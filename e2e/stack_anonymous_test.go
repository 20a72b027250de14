package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/model"
)

const (
	dockerDeployShop = dockerAPI + "docker stack deploy --detach=true --resolve-image never -c compose.yml shop"
	// siteShop has one service, whose image ships its files in a VOLUME.
	siteShop = `version: "3.8"
services:
  web: {image: "localhost/site:${V:-1}", volumes: [/listed], ` + quickRestarts + `}
`
	// releaseWebTo moves the slot of shop_web to a node, without its volumes.
	releaseWebTo = "swarmnet service release --stop shop_web.1 --node "
)

// loadSites gives nodes versions 1 to 3 of an image with VOLUME /www.
func (s stacks) loadSites(nodes ...string) {
	config := map[string]any{
		"Env": []string{"PATH=/bin"}, "Cmd": []string{"httpd", "-f", "-h", "/www"}, "StopSignal": "SIGKILL",
		"Volumes": map[string]any{"/www": struct{}{}},
	}
	for _, v := range []string{"1", "2", "3"} {
		site := []labimage.File{
			{Name: "www/index.html", Mode: 0o644, Data: []byte("version" + v + "\n")},
			{Name: "www/only/" + v, Mode: 0o644}, {Name: "www/logo", Mode: 0o644},
		}
		archive := imageArchive(s.t, "localhost/site:"+v, labimage.New(config, busyboxLayer(s.t), site))
		for _, node := range nodes {
			s.must(node, "image", "load", "-i", archive)
		}
	}
}

// awaitPristine waits until the managers know whether the volume on /www of a service's first slot is pristine.
func (s stacks) awaitPristine(service string, want bool) {
	s.t.Helper()
	s.soon("swarmnet volume ls --cluster -f name="+siteVolume(service)+" --format '{{.State}} {{.Pristine}}'",
		fmt.Sprint("current ", want))
}

func siteVolume(service string) string {
	spec := model.ServiceSpec{Name: service, Mode: model.Global}
	return spec.AnonymousVolumeName("/www") + "_1"
}

func TestContainersGetTheFilesOfEachImageInAVolume(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	s := composeLab(t).project(t, "shop", siteShop)
	s.loadSites("n1", "n2", "n3")
	const show = "swarmnet exec shop_web.1 sh -c 'cd /www; cat index.html; echo only/* cache/*'"
	const held = "a task of shop_web stays on its node once it has data in /listed or /www"
	s.run(0, dockerDeployShop)
	s.soon(show, "version1")
	s.awaitPristine("shop_web", true)
	s.startsNoTask("shop", deployShop, "!stays on its node")

	t.Log("an update and a rollback replace the image's files, and keep a cache")
	s.run(0, "swarmnet exec shop_web.1 sh -c 'mkdir /www/cache; echo x >/www/cache/page'")
	s.awaitPristine("shop_web", false)
	s.run(0, "V=2 "+deployShop+"; "+show, "version2\nonly/2 cache/page")
	s.run(0, "swarmnet service rollback shop_web; "+show, "version1\nonly/1 cache/page")

	t.Log("Docker's client keeps the volumes that it does not see")
	s.run(0, "export V=2; "+dockerDeployShop)
	s.soon(show, "version2\nonly/2 cache/page")
	s.run(0, dockerAPI+"docker service update -q --env-add A=b shop_web; "+show, "version2\nonly/2 cache/page")

	t.Log("start-first waits for the old task")
	const toImage = "swarmnet service update --no-resolve-image shop_web --image localhost/site:"
	s.run(0, toImage+"1 --update-order start-first; "+show, "version1\nonly/1 cache/page")

	t.Log("a conflict is refused while the old task runs, and the advice works")
	s.run(0, "swarmnet exec shop_web.1 sh -c 'echo edited >/www/index.html'")
	old := s.awaitRunning("shop_web", 1)[0]
	const advice = "swarmnet service update --container-label-add swarmnet.volume-files=image shop_web"
	s.run(1, toImage+"3 --update-order stop-first", `both changed "/www/index.html"`, advice)
	if now := s.awaitRunning("shop_web", 1)[0]; now.ID != old.ID {
		t.Error("the refusal has ended the old task")
	}
	s.run(0, advice+"; "+show, "version3\nonly/3 cache/page")

	t.Log("the record outlasts the stack")
	s.run(0, "swarmnet stack rm shop; "+deployShop+"; "+show, "has left in /www returns", "version1\nonly/1 cache/page")
	s.run(0, "swarmnet stack rm --volumes shop; "+deployShop, held, "!returns")
}

func TestContainersLeaveOnlyDataBehindInAnonymousVolumes(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := composeLab(t).project(t, "shop", siteShop)
	s.loadSites("n1", "n2", "n3")
	const list = "swarmnet exec shop_web.1 sh -c 'cd /www; echo files: *'"
	s.startOn("n1", deployShop)
	s.run(0, "swarmnet exec shop_web.1 sh -c 'echo keys >/www/dump.rdb'")
	s.run(0, "swarmnet service update --force shop_web; "+list, "dump.rdb index.html")

	t.Log("a move takes the dump along, and the volume stays pristine")
	s.run(0, "swarmnet volume move "+siteVolume("shop_web")+" n2")
	s.soon(list, "dump.rdb index.html")
	s.awaitPristine("shop_web", true)
	s.run(0, "swarmnet doctor || true", " note", "!volume") // its last line counts the notes

	t.Log("an outdated dump does not return")
	s.run(0, releaseWebTo+"n1", "!warning")
	s.soon(list, "files: index.html logo only")

	t.Log("doctor names the data that was left")
	s.run(0, "swarmnet exec shop_web.1 sh -c 'echo orders >/www/table'; "+releaseWebTo+"n3")
	s.soon("swarmnet doctor || true", "the volume on /www of shop_web has files on n1")
	s.run(0, "swarmnet --node n1 volume export -o left.tar "+siteVolume("shop_web")+"; tar tf left.tar", "table")
}

func TestContainersOfAReleaseBecomePristineWithoutARestart(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	release := releasedProgram(t, "SWARMNET_RELEASE")
	t.Parallel()
	s := stacksOfRelease(t, release).project(t, "shop", siteShop)
	s.loadSites("n1", "n2")
	theirs := strings.Replace(dockerDeployShop, " shop", " theirs", 1)
	s.run(0, strings.Replace(deployShop, "swarmnet", release, 1)+"; "+theirs)
	s.soon("swarmnet exec theirs_web.1 sh -c 'echo orders >/www/table' && echo written", "written")
	const tasks = "swarmnet service ps -q shop_web theirs_web | sort"
	before := s.run(0, tasks)

	s.upgradeBoth()
	node := s.awaitRunning("shop_web", 1)[0].Node
	s.soon("swarmnet --node "+node+" volume ls -f name="+siteVolume("shop_web")+" --format '{{.Pristine}}'", "true")
	s.run(0, dockerDeployShop+"; "+deployShop+"; "+theirs, "the data in /listed, /www still ends with its task")
	if after := s.run(0, tasks); after != before {
		t.Fatalf("the tasks have changed:\n%s", s.run(0, "swarmnet service ps shop_web theirs_web"))
	}
	s.reads("theirs_web", "/www/table", "orders")
	s.run(0, "V=2 "+deployShop)
	s.reads("shop_web", "/www/index.html", "version2")
}
