package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

const (
	apiImage = localRegistry + "/api:1"
	// createBuild and runBuild are followed by the name of an image of buildOf.
	createBuild = "swarmnet service create --dns 127.0.0.9 --update-monitor 1ms --rollback-monitor 1ms " +
		"--update-parallelism 0 --rollback-parallelism 0 --verify 0s --mode global --image "
	runBuild = " run --rm --network none --entrypoint /bin/version --image "
)

// buildOf returns an image that sleeps, and whose /bin/version prints a word in angle brackets.
func buildOf(t *testing.T, word string) labimage.Image {
	config := map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "StopSignal": "SIGKILL"}
	top := []labimage.File{{Name: "bin/version", Mode: 0o755, Data: []byte("#!/bin/sh\necho '<" + word + ">'")}}
	return labimage.New(config, busyboxLayer(t), top)
}

// loadBuild returns the line of a script that loads an image of buildOf.
func loadBuild(t *testing.T, name, word string) string {
	return "swarmnet load -i " + imageArchive(t, name, buildOf(t, word)) + " 2>&1\n"
}

// advised returns the command that a message recommends.
func advised(message string) string {
	_, rest, _ := strings.Cut(message, "run `")
	command, _, _ := strings.Cut(rest, "`")
	return command + "\n"
}

func TestContainersFollowTheRecordOfATag(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t, "docker")
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.startContainerd("n1", "n2")
	c.awaitContainerd("n1", "n2")
	r := c.serveRegistry("n1", "n2")
	push := func(word string) string { return r.Push("1", buildOf(t, word).Archive(apiImage)) }
	const update = "swarmnet service update --image " + apiImage + " api 2>&1; swarmnet exec api.n2 /bin/version"

	t.Log("a hotfix lasts until the next push")
	c.sh("n1", createBuild+apiImage+" --name api 2>&1", push("one")+" (from the registry)")
	c.sh("n1", loadBuild(t, apiImage, "hotfix")+update, "loaded by a user of n1", "<hotfix>")
	c.sh("n1", "swarmnet image tags", apiImage)
	c.sh("n2", "swarmnet"+runBuild+apiImage, "<hotfix>")
	c.sh("n1", update, push("two"), "no longer counts", "<two>")
	c.sh("n2", "swarmnet"+runBuild+apiImage, "<two>")

	t.Log("a worker's image counts once it is adopted")
	c.sh("n2", loadBuild(t, apiImage, "own"))
	r.Set(registrytest.Faults{Status: http.StatusUnauthorized})
	said := c.sh("n1", "! "+update, "denies access", "leave out --image", "loaded on n2 is not used", "<two>")
	r.Set(registrytest.Faults{})
	c.sh("n1", advised(said)+update, "<own>")
	c.sh("n1", "swarmnet image forget "+apiImage+"; "+update, "<two>")

	t.Log("a worker gets the image of no service only after an admin has used it there")
	const job = "localhost/job:1"
	c.sh("n1", loadBuild(t, job, "first"))
	c.sh("n2", "! swarmnet"+runBuild+job+" 2>&1", "may not fetch it")
	c.sh("n1", "swarmnet --node n2"+runBuild+job, "<first>")
	c.sh("n1", loadBuild(t, job, "second"))
	c.sh("n1", "swarmnet images --cluster --format {{.Tag}}@{{.Nodes}} localhost/job", "1@n1", "<none>@n1,n2")
	c.sh("n2", dockerAPI+"docker run --rm --network none "+job+" /bin/version", "<second>")
	c.sh("n2", loadBuild(t, job, "mine")+"swarmnet"+runBuild+job, "to adopt it", "<second>")
	c.sh("n1", loadBuild(t, job, "third")+createBuild+job+" --no-resolve-image --name job\n"+
		"swarmnet exec job.n2 /bin/version", "<third>")

	t.Log("superseded loads go away, and so does the record of a removed one")
	for _, word := range []string{"a", "b", "c", "d"} {
		c.sh("n1", loadBuild(t, "localhost/often:1", word))
	}
	c.awaitOutput("n1", "swarmnet images -q localhost/often | wc -l", "^2$")
	c.lacks("n1", "swarmnet rmi localhost/often:1 >/dev/null; swarmnet image tags", "often")
}

func TestContainersUpgradeKeepsLoadedImages(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	release := releasedProgram(t, "SWARMNET_LEVEL5")
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: release, Managers: 1, Workers: 1}), t}
	c.startContainerd("n1", "n2")
	c.awaitContainerd("n1", "n2")
	r := c.serveRegistry("n1", "n2")
	r.Push("1", buildOf(t, "pushed").Archive(apiImage))
	const onWorker, onBoth = "localhost/worker:1", "localhost/both:1"
	c.sh("n1", loadBuild(t, apiImage, "hotfix")+loadBuild(t, onBoth, "earlier"))
	c.sh("n2", loadBuild(t, onWorker, "worker")+loadBuild(t, onBoth, "both"))
	images := map[string]string{"hotfix": apiImage, "worker": onWorker, "both": onBoth}
	redeploys := func(service, want string) {
		t.Helper()
		c.sh("n1", fmt.Sprintf("%s service update --image %s %s; %[1]s exec %[3]s.n2 /bin/version",
			binary, images[service], service), "<"+want+">")
	}
	for service, image := range images {
		c.sh("n1", createBuild+image+" --name "+service)
		c.sh("n1", "swarmnet exec "+service+".n2 /bin/version", "<"+service+">")
	}
	for _, node := range []string{"n1", "n2"} {
		c.stopDaemon(node)
		c.succeeds(c.StartVersion(t.Context(), node, binary))
	}
	c.awaitOutput("n1", "swarmnet --node n1 images && swarmnet --node n2 images && echo both answer", "both answer")
	for service := range images {
		redeploys(service, service)
	}
	r.Push("1", buildOf(t, "fixed").Archive(apiImage))
	redeploys("hotfix", "fixed")
}
