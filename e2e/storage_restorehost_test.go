package e2e

import "testing"

func TestContainersRestoreKeepsPort2377AndNamesLostImages(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	c := hosts(t, 3)
	c.sh("n1", dockerAPI+"docker swarm init")
	c.withImage(appArchive(t), "n1")
	c.sh("n1", `swarmnet tag localhost/app localhost/built
		swarmnet service create -d --replicas 0 --name web --image localhost/built
		swarmnet service create -d --replicas 0 --name program -- sleep 1`)
	backup := c.backUp()
	stacks{cluster: c, home: "/run"}.run(0, "swarmnet cluster restore --force "+backup, "!this node lacks")
	c.suffer("n1", powerCut)
	c.sh("n2", "swarmnet cluster restore "+backup+" 2>&1", "lacks the loaded or built images of web: ")
	token := c.sh("n2", "swarmnet cluster join-token -q worker")
	c.sh("n3", dockerAPI+"docker swarm join --token "+token+" 192.0.2.2:2377", "joined")
}
