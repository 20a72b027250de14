package e2e

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
)

func TestContainersFollowTheirTag(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 0)
	c.startContainerd("n1")
	r := c.serveRegistry("n1")
	const image = localRegistry + "/app:1"
	runs := func(command, version string) {
		t.Helper()
		c.sh("n1", "swarmnet service "+command)
		c.sh("n1", "swarmnet cp $(swarmnet ps -q):/tmp/index.html - | tar xO", version)
	}
	r.Push("1", release(t, "one", 0))
	runs("create --name app --init --constraint node.ip==192.0.2.0/24 --no-resolve-image --image "+image, "one")
	r.Push("1", release(t, "two", 0))
	c.sh("n1", "swarmnet run --rm --image "+image+" cat /tmp/index.html", "one")
	runs("update --force --update-monitor 1ms --rollback-monitor 1ms app", "two")
	r.Push("1", release(t, "three", 0))
	runs("update --pull missing app", "two")

	r.Set(registrytest.Faults{Silent: true})
	runs("rollback app", "two")
	c.sh("n1", "cat "+filepath.Join(c.Dir(), "n1", "daemon.log"), "this node's copy")
	r.Set(registrytest.Faults{})
	const other = "localhost:5000/app:1" // this name of the registry has not been silent
	c.must("n1", "tag", image, other)
	runs("update app --no-resolve-image --image "+other, "two")

	t.Log("a stored login can be removed")
	c.sh("n1", `export DOCKER_CONFIG=/run; echo '{"auths": {"localhost:5000": {"auth": "dTpw"}}}' >/run/config.json
		swarmnet service update --with-registry-auth app; swarmnet service update --registry-auth-rm app
		swarmnet events --since 1h --until 0s`, "login remove")
}

func TestContainersMergeSettingsWithTheirImage(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	d := dockerNode{page{managerWithWorkers(t, 0)}}
	d.startContainerd("n1")
	image := labimage.New(map[string]any{
		"Env":         []string{"PATH=/bin", "GONE=image"},
		"Healthcheck": map[string]any{"Test": []string{"CMD", "false"}, "StartPeriod": time.Hour, "Interval": 1e7},
	}, busyboxLayer(t), []labimage.File{{Name: "etc/group", Mode: 0o644, Data: []byte("root:x:0:\ndisk:x:6:root\n")}})
	d.must("n1", "load", "-i", imageArchive(t, appImage, image))
	const show = ` $APP sh -c 'echo ${GONE-unset}; busybox id -G'`
	d.says("docker run --rm -e GONE"+show+"; swarmnet run --rm -e GONE --image"+show, "unset 0 6 unset 0 6")
	// The first five checks fail. Twenty would take minutes at the default interval.
	d.tells(`docker service create -d --name slow --init --restart-condition none --health-retries 1 \
		--health-cmd 'echo >>/checks; test $(busybox wc -l </checks) -gt 5' $APP sleep 1d`)
	d.awaitOutput("n1", "swarmnet exec slow cat /checks | wc -l", `[2-9]\d`)
}
