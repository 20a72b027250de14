package e2e

import "testing"

func TestE2EClusterOnLoopback(t *testing.T) {
	t.Parallel()
	c := hosts(t, 1)
	c.sh("n1", "swarmnet cluster init --advertise-addr 127.0.0.1; swarmnet network create -d overlay app")
	c.sh("n1", "swarmnet run --rm -- ip link show eth0", "mtu 1500")
	c.createWhoami("web", 8080, 1)
	c.answers(web("n1"))
}

// Another device has the network's VNI, so the fabric cannot be set up.
func TestContainersFabricErrorReachesTheCommands(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1)}}
	d.loadWithVolume()
	d.sh("n1", "swarmnet cluster init; swarmnet network create -d overlay --attachable app")
	d.sh("n1", "ip link add other type vxlan dstport 4789 id $(swarmnet network inspect --format {{.VNI}} app)")
	d.says(`try() { out=$("$@" 2>&1) && echo success; grep -om1 fabric: <<<"$out" || echo "$out"; }
		try swarmnet run --rm --network app -- true &
		try docker run --rm --network app --dns 127.0.0.9 `+withVolume+` true &
		try swarmnet service create --name web --network app -- sleep 1d & wait`, "fabric: fabric: fabric:")
}
