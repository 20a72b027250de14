package e2e

import (
	"testing"

	"github.com/swarmnet/swarmnet/lab"
	"github.com/swarmnet/swarmnet/lab/labimage"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// TestContainersByABareName has an image named twin on both nodes, and a program of that name on n2.
func TestContainersByABareName(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	image := labimage.New(map[string]any{"Entrypoint": []string{"/bin/echo", "image"}}, busyboxLayer(t))
	archive := imageArchive(t, "docker.io/library/twin:latest", image)
	for _, n := range []string{"n1", "n2"} {
		p.startContainerd(n)
		p.must(n, "load", "-i", archive)
	}
	p.awaitContainerd("n1", "n2")
	p.sh("n2", `mkdir /run/bin; printf '#!/bin/sh\necho program' >/run/bin/twin; chmod +x /run/bin/twin`)
	const path = " -e PATH=/run/bin "

	p.gives("run --rm"+path+"twin -x y", "image -x y")
	p.gives("container run --rm -v data:/data -w /nowhere --read-only twin -- y", "image y")
	p.gives("--node n2 run --rm"+path+"twin", "program")
	p.gives("--node n2 run --rm -v /run/bin:/usr/local/sbin twin", "program")
	p.gives("--node n2 run --rm"+path+"twin:latest", "image")
	p.fails(127, "run --rm -- twin", "nowhere in PATH")
	p.fails(127, "run --rm localhost/nosuch", "command not found", "is not taken as an image")
	p.types("n1", "service create --name far --constraint node.hostname==n2 -- sleep 1d")
	p.gives("run --rm --network container:far.1"+path+"twin", "program")

	// The notes tell the choice. The command is not awaited, because a program may be missing on the task's node.
	creates := func(name, rest, want string) {
		t.Helper()
		p.sh("n1", "swarmnet service create --mode replicated-job --name "+name+path+rest+" >/run/"+name+" 2>&1 &")
		p.awaitOutput("n1", "cat /run/"+name, want)
	}
	const asImage, asProgram = "twin:latest", "runs as a host program"
	const onN1 = "--constraint node.hostname==n1 "
	creates("lacking", onN1+"twin y", asImage)
	p.printsSoon("image y", "service", "logs", "lacking")
	creates("anywhere", "twin", asProgram)
	creates("detached", onN1+"-d twin", asProgram)
	creates("idle", onN1+"--replicas 0 twin", asProgram)
	creates("nowhere", "--constraint node.hostname==n9 twin", asProgram)
	creates("tagged", "-d twin:latest z", asImage)
	p.printsSoon("image z", "service", "logs", "tagged")
	creates("unknown", "localhost/nosuch", "(?s)not taken as an image.*"+asProgram)

	p.sh("n2", "rm /run/bin/twin")
	if err := p.Stop("n2", true); err != nil {
		t.Fatal(err)
	}
	p.printsSoon("Down", "node", "ls")
	creates("silent", "twin", "(?s)no result from n2.*"+asProgram)
	p.types("n1", "node update --availability pause n2")
	creates("paused", "twin", asImage)
}
