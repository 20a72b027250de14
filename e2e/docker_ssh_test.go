package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
)

// sshdStart serves two keys: "shell" runs the host's docker CLI, and "forced" needs none. $CLIENTS has that CLI.
const sshdStart = `
for key in host shell forced; do ssh-keygen -q -t ed25519 -N '' -f $key; done
{ cat shell.pub; echo "restrict,command=\"$(command -v swarmnet) system dial-stdio\" $(cat forced.pub)"; } >authorized
echo "192.0.2.1 $(cat host.pub)" >known
mkdir -p /run/sshd bin
printf '#!/bin/sh\nexec /usr/bin/ssh -F none -i %s/$KEY -o IdentitiesOnly=yes -o UserKnownHostsFile=%s/known "$@"' \
	$PWD $PWD >bin/ssh
chmod +x bin/ssh
/usr/sbin/sshd -f /dev/null -h $PWD/host -o AuthorizedKeysFile=$PWD/authorized -o StrictModes=no \
	-o "SetEnv=PATH=$CLIENTS:/usr/bin DOCKER_CONFIG=$PWD HOME=$PWD"`

const composeWithLinks = `
services:
  db: {image: IMAGE, networks: [back], dns: 192.0.2.254}
  app:
    image: IMAGE
    dns: 192.0.2.254
    networks: [back, front]
    links: ["db:database"]
    configs: [{source: site, target: /etc/site/conf}]
    volumes: ["/var/run/docker.sock:/docker.sock"]
networks: {back: {}, front: {}}
configs: {site: {content: inline}}
`

func TestContainersDeployOverSSH(t *testing.T) {
	slowContainers(t)
	needContainers(t, "dockerd", "ssh", "/usr/sbin/sshd")
	clients, _ := filepath.Abs("../.cache/docker-clients/bin")
	if _, err := os.Stat(clients); err != nil {
		t.Skip(".ci/provide docker-clients installs Docker 29 and Compose 2 if there is micromamba")
	}
	t.Parallel()
	c := engineLab{managerWithWorkers(t, 0)}
	c.startContainerd("n1")
	c.stopDaemon("n1")
	hidden := c.hideDocker("n1")
	c.startDaemon("n1")
	c.do("n1", "CLIENTS="+clients+sshdStart)
	c.write("n1", "compose.yml", strings.ReplaceAll(composeWithLinks, "IMAGE", whoamiImage))
	c.write("n1", "stack.yml", "services: {web: {dns: 192.0.2.254, image: "+whoamiImage+"}}")
	remote := "cd " + c.dir("n1") + "; export KEY=shell DOCKER_HOST=ssh://root@192.0.2.1 PATH=$PWD/bin:" + clients +
		":$PATH; "
	c.until(lab.Outside, remote+"docker node ls", "Leader")
	c.do(lab.Outside, remote+"docker load -i "+whoamiArchive(t)+"; KEY=forced docker stack deploy -d -c stack.yml s")
	c.until(lab.Outside, remote+"docker service ls", "1/1")
	c.do(lab.Outside, remote+`KEY=forced; docker-compose up -d
		docker-compose cp app:/etc/site/conf got; cat got; docker cp got n1-db-1:/; docker system df -v
		docker-compose pause; docker ps; docker-compose unpause
		docker tag `+whoamiImage+` copy:1; docker save -o copy.tar copy:1`, "inline", "(Paused)")
	c.until("n1", "docker exec n1-app-1 wget -qO- http://database")
	c.do("n1", "test /proc/$(docker inspect -f {{.State.Pid}} n1-app-1)/root/docker.sock -ef /run/swarmnet/docker.sock")
	c.do(lab.Outside, remote+"docker-compose down -t 0")

	t.Log("Docker is installed later, and keeps its socket")
	c.do("n1", "umount "+hidden+"; swarmnet network create -d overlay --attachable app")
	c.startDockerWith("n1", "")
	c.until("n1", "test ! -L /run/docker.sock; docker network ls -f driver=swarmnet", "app")
	c.do("n1", "DOCKER_HOST=unix:///run/swarmnet/docker.sock docker service ls", "s_web")
	c.stopDaemon("n1")
	c.do("n1", "docker load -i copy.tar", "copy:1")
}
