package e2e

import "testing"

// checkImageRules checks how an engine treats the health check of an image, and an image in use.
func (c keyLab) checkImageRules(side string) {
	refused := func(command, reason string) {
		c.t.Helper()
		s := c.forEngine(side, command)
		s.status = 1
		s.pieces = []string{reason}
		if _, err := c.runScript(s); err != nil {
			c.t.Error(err)
		}
	}
	c.write("keys", "sick.yml", "{name: sick, services: {a: {image: localhost/sick, dns: 192.0.2.254}}}")
	c.onEngine(side, "docker load -i "+keyImage(c.t, "sick", 1)+"; docker-compose -f sick.yml create")
	const id = "$(docker inspect -f '{{.Image}}' sick-a-1)"
	refused("docker inspect localhost/no/such", "o such object")
	refused("docker rmi localhost/sick", "conflict")
	refused("docker-compose -f sick.yml up --wait", "is unhealthy")
	refused("docker rmi -f "+id, "cannot be forced")
	c.onEngine(side, "docker tag localhost/sick localhost/other; docker rmi localhost/other", "Untagged")
	c.onEngine(side, "docker rmi -f localhost/sick", "Untagged")
	c.onEngine(side, "docker inspect -f '{{.RepoTags}} {{.Config.Healthcheck.Test}}' "+id, "[] [CMD false]")
	c.onEngine(side, "docker restart sick-a-1; docker stop sick-a-1")
	refused("docker rmi "+id, "conflict")
	c.onEngine(side, "docker rmi -f "+id, "Deleted")
	c.onEngine(side, "docker-compose -f sick.yml down")
}

// TestContainersOfEachComposeKeyAsOnDocker checks that these are Docker's rules.
func TestContainersOfAProjectFollowDockersImageRules(t *testing.T) {
	longContainers(t)
	upForKeys(t).checkImageRules(swarmnetSide)
}
