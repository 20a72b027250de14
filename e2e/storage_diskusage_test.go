package e2e

import (
	"crypto/rand"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

func TestContainersDiskUsageOfTheCluster(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 2)
	c.startContainerd("n1", "n2")
	c.awaitContainerd("n1", "n2")
	admin := c.laptop("admin")
	reader := c.laptop("read-only")
	for _, name := range []string{"localhost/used:1", "localhost/idle:1"} {
		own := []labimage.File{{Name: "own", Mode: 0o644, Data: make([]byte, 1e6)}}
		rand.Read(own[0].Data)
		archive := imageArchive(t, name, labimage.New(nil, busyboxLayer(t), own))
		c.sh("n2", "swarmnet load -i "+archive)
		c.sh("n1", "swarmnet load -i "+archive)
	}
	c.sh("n2", `swarmnet run --name done --dns 127.0.0.9 --image localhost/used:1 -v data:/data -- \
		sh -c 'head -c 3100000 /dev/zero >/file; head -c 5100000 /dev/zero >/data/file'`)

	const list = "swarmnet images --format '{{.Repository}} {{.Nodes}}.'"
	c.sh(lab.Outside, reader+list, "localhost/used n1,n2.", "localhost/idle n1,n2.")
	c.sh("n1", "swarmnet image ls --cluster", "NODES", "n1,n2")
	c.lacks("n1", "swarmnet images --format json", "Nodes")

	t.Log("of the idle image, only its own layer is reclaimable: as a blob, and unpacked")
	const df = "swarmnet system df --format '{{.Node}} {{.Type}} {{.Active}}/{{.TotalCount}} {{.Reclaimable}}'"
	c.sh(lab.Outside, reader+df, "n1 Images 0/2", "n2 Images 1/2 2.0", "n2 Containers 0/1 3.1",
		"n2 Local Volumes 1/1 0B", "n3: images and containers are not counted")
	t.Log(c.sh("n1", "swarmnet system df --cluster", "(total)"))
	t.Log(c.sh("n2", "swarmnet system df -v", "localhost/idle:1", "done", "5.1"))

	const prune = "swarmnet image prune -af"
	c.mustScript(script{node: lab.Outside, text: reader + prune, status: 1, pieces: []string{"n1, n2", "read-only"}})
	t.Log(c.sh(lab.Outside, admin+prune, "localhost/idle:1 on n1,n2", "Total reclaimed space:"))
	c.lacks(lab.Outside, admin+list, "idle")
	c.sh(lab.Outside, admin+list, "localhost/used")

	c.suffer("n2", daemonKilled)
	t.Log(c.sh(lab.Outside, admin+list, "no result from n2"))
	c.sh(lab.Outside, admin+df, "no result from n2", "n1 Images")
	c.mustScript(script{node: lab.Outside, text: admin + prune, status: 1, pieces: []string{"no result from n2"}})
}
