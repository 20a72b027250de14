package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

func TestContainersTellWhatHappened(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	c := engineLab{managerWithWorkers(t, 0)}
	c.withImage(appArchive(t), "n1")
	const image = " --dns 192.0.2.254 localhost/app"

	t.Log("the output of a run lies between its start and its end")
	c.do("n1", "swarmnet run -d --name crash -p 80"+image+" sh -c 'echo why; exit 3'")
	for range 2 {
		c.do("n1", `swarmnet wait crash
			period=$(swarmnet inspect -f '--since {{.State.StartedAt}} --until {{.State.FinishedAt}}' crash)
			echo "<$(swarmnet logs $period crash)>"; swarmnet start crash`, "<why>")
	}

	t.Log("ps shows the command of the image")
	c.do("n1", "swarmnet run -d"+image+"; swarmnet ps", `"serve"`)

	t.Log("a removal is no success; a wait that comes too late fails, and is repeated")
	c.until("n1", `id=$(swarmnet run -d`+image+`); swarmnet wait $id >waited &
		swarmnet exec $id true; swarmnet rm -f $id; wait; echo "<$(cat waited)>"`, "<137>")
}

// The stand-in for Compose runs docker, which loads an image as buildx does after a build on the node.
func TestContainersRunWhatComposeHasLoaded(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	c := upForProjects(t, lab.Config{})
	c.types(0, `mkdir standin; printf '#!/bin/sh\nshift; [ $1 = version ] || exec %s "$@"\n' $(command -v docker) \
		>standin/docker; chmod +x standin/docker`)
	const (
		standIn = "PATH=$PWD/standin:$PATH; "
		show    = "; swarmnet --node n2 run --rm --network none --entrypoint cat localhost/shop:1 /data/version"
		own     = "DOCKER_HOST=unix:///run/swarmnet/docker.sock docker 2>&1 "
	)
	load := func(name, version string) string { return "load -i " + imageArchive(t, name, appOf(t, version)) }
	c.types(0, "swarmnet --node n2 "+load("localhost/shop:1", "<first>")+show, "<first>")
	c.types(0, standIn+"on n2 "+load("localhost/shop:1", "<edited>")+show, "Loaded image: localhost/shop:1", "<edited>")
	c.types(0, standIn+"on n2 "+load("localhost/shop:2", "<tagged>"))
	c.types(0, standIn+"on n2 tag localhost/shop:2 localhost/shop:1"+show, "<tagged>")

	t.Log("Compose on the worker cannot change the meaning of a tag, and fails")
	compose := c.path + "PATH=" + c.dir(lab.Outside) + "/standin:$PATH swarmnet compose "
	for _, change := range []string{load("localhost/shop:1", "<unused>"), "tag localhost/app localhost/shop:1"} {
		c.do("n2", compose+change+" || echo status $?", "loaded on n2 is not used", "status 1")
	}

	t.Log("Docker's CLI may load and tag on the worker before it does so on the manager")
	loaded := load("localhost/shop:1", "<loaded>")
	c.do("n2", own+loaded, "WARNING: ", "loaded on n2 is not used", "Loaded image: localhost/shop:1")
	c.do("n1", own+loaded+show, "<loaded>")
	tagged := own + load("localhost/shop:3", "<retagged>") + "; " + own + "tag localhost/shop:3 localhost/shop:1"
	c.do("n2", tagged)
	c.do("n1", tagged+show, "<retagged>")
}
