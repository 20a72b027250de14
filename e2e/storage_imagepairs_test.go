package e2e

import "testing"

// Anyone who may create a service can pair any tag with any digest.
func TestContainersGetNoTagFromAnothersDigest(t *testing.T) {
	longContainers(t)
	alsoOnContainerd2()
	needContainers(t)
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.startContainerd("n1", "n2")
	c.awaitContainerd("n1", "n2")
	r := c.serveRegistry("n1", "n2")
	const tags = "swarmnet images --format '{{.Repository}}:{{.Tag}}'"

	t.Log("an image from a registry")
	r.Push("1", buildOf(t, "right").Archive(apiImage))
	wrong := r.Push("2", buildOf(t, "wrong").Archive(apiImage))
	c.sh("n1", createBuild+apiImage+"@"+wrong+" --name pulled; swarmnet exec pulled.n2 /bin/version", "<wrong>")
	c.sh("n2", tags, "/api:<none>")
	c.sh("n2", "swarmnet"+runBuild+apiImage, "<right>")

	t.Log("an image from another node")
	const built, other = "localhost/built:1", "localhost/other:1"
	c.sh("n1", loadBuild(t, built, "built")+
		createBuild+other+"@sha256:$(swarmnet images --no-trunc -q "+built+") --name copied; swarmnet exec copied.n2 /bin/version", "<built>")
	c.sh("n2", tags, "localhost/other:<none>")
	c.sh("n2", "! swarmnet run --rm --network none --pull never --image "+other+" /bin/version 2>&1", "does not have it")
	c.sh("n1", "! "+createBuild+other+" --name named 2>&1")

	t.Log("true pairs keep their tags")
	r.Push("3", buildOf(t, "three").Archive(apiImage))
	c.sh("n1", loadBuild(t, "localhost/app:1", "app")+createBuild+"localhost/app:1 --name app\n"+
		createBuild+localRegistry+"/api:3 --name three")
	c.sh("n2", tags, "localhost/app:1", "/api:3")

	t.Log("a worker's image reaches a task that names only its tag, also after one with its digest")
	const own = "localhost/own:1"
	c.sh("n2", loadBuild(t, own, "own"))
	digest := c.sh("n2", "swarmnet images --no-trunc -q "+own)
	c.sh("n1", createBuild+other+"@sha256:"+digest+" --name pinned\n"+createBuild+own+" --no-resolve-image --name unpinned\n"+
		"swarmnet exec unpinned.n1 /bin/version", "<own>")
}
