package e2e

import (
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// diskLab is composeLab with a diskRoot on each node, the image of volumeArchive, and a stack file in /run/srv/shop.
func diskLab(t *testing.T, text string) stacks {
	s := composeLab(t)
	archive := volumeArchive(t)
	for _, node := range threeNodes {
		s.mountDisk(node)
		s.must(node, "image", "load", "-i", archive)
	}
	return s.project(t, "srv/shop", "version: \"3.8\"\n"+text)
}

// The mount point has a folder of the same name, so nothing but the node's record tells that the share is missing.
func TestContainersWaitForAShareThatIsNotMountedAfterABoot(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := diskLab(t, `services:
  db:
    image: app
    command: [sh, -c, "echo started >>/data/starts; exec serve"]
    volumes: ["/run/srv/share/db:/data"]
    `+strings.Replace(quickRestarts, ", ", "\n    ", 1))
	for _, node := range threeNodes {
		s.sh(node, "mkdir -p /run/srv/share/db")
	}
	share := t.TempDir()
	mount := "mount --bind " + share + " /run/srv/share"
	s.sh("n3", mount+"; mkdir /run/srv/share/db; echo orders >/run/srv/share/db/f")
	s.run(0, deployShop)
	s.reads("shop_db", "/data/f", "orders")

	s.succeeds(s.Kill("n3"))
	s.bootWithDisk("n3")
	s.diagnoses("n1", 1, `shop_db.1 waits .*the file system of /run/srv/share/db is not mounted\) fix: mount it`)
	s.sh("n3", mount)
	s.reads("shop_db", "/data/f", "orders")
	if starts, _ := filepath.Glob(filepath.Join(s.Dir(), "n*/srv/share/db/starts")); starts != nil {
		t.Errorf("the database has started on an empty folder: %v", starts)
	}
}

func TestContainersFailOverOnceTheirOwnerDropsTheMount(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	const text = `volumes: {rows: {}}
services:
  named: {image: app, volumes: ["rows:/data"], ` + quickRestarts + `}
  bound: {image: app, volumes: ["/run/srv/data:/data"], ` + quickRestarts + `}
  bare: {image: localhost/volume, volumes: [], ` + quickRestarts + `}
`
	s := diskLab(t, text)
	s.sh("n3", "mkdir /run/srv/data /run/srv/theirs")
	s.run(0, "sed s,srv/data,srv/theirs, compose.yml >theirs.yml")
	deployBoth := deployShop + "; " + strings.Replace(dockerDeployShop, "compose.yml shop", "theirs.yml theirs", 1)
	services := strings.Fields("shop_named shop_bound shop_bare theirs_named theirs_bound theirs_bare")
	s.setAvailability("n1", "pause")
	s.setAvailability("n2", "pause")
	s.run(0, deployBoth)
	for _, service := range services {
		s.soon("swarmnet exec "+service+".1 sh -c 'echo orders >/data/f' && echo written", "written")
	}
	s.setAvailability("n2", "active")
	s.awaitOutput("n1", "swarmnet service holds -q | wc -l", "^6$")
	s.succeeds(s.Kill("n3"))
	for _, service := range services {
		s.soon("swarmnet service ps --no-trunc "+service, "waits for its data on node n3")
	}

	s.run(0, `sed -i 's|volumes: \[\]|volumes: [{type: tmpfs, target: /data}]|; s|volumes: \["[^]]*\], ||' *.yml`)
	s.run(0, deployBoth)
	for _, service := range services {
		s.reads(service, "/index.html", "app")
	}
}

// The other nodes have the folder too, so a replica could start there, and would split the uploads.
func TestContainersOfAScaledServiceStayWithItsUploads(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	t.Parallel()
	s := diskLab(t, `services: {web: {image: app, volumes: ["/run/srv/$STACK:/data"], `+quickRestarts+`}}`)
	for stack, commands := range map[string][2]string{
		"shop":   {deployShop, "swarmnet service scale shop_web=3"},
		"theirs": {strings.Replace(dockerDeployShop, " shop", " theirs", 1), dockerAPI + "docker service scale -d theirs_web=3"},
	} {
		for _, node := range threeNodes {
			s.sh(node, "mkdir -p /run/srv/"+stack)
		}
		s.run(0, "export STACK="+stack+"; "+commands[0])
		s.soon("swarmnet exec "+stack+"_web.1 sh -c 'echo photo >/data/f' && echo written", "written")
		s.soon("swarmnet service holds -q", stack+"_web.1")
		s.run(0, commands[1])
		s.awaitRunning(stack+"_web", 3)
		s.run(0, "for slot in 1 2 3; do swarmnet exec "+stack+"_web.$slot cat /data/f; done", "photo", "photo", "photo")
	}
}

// A log folder is scratch space, so the successor need not wait for the last writes of the old task.
func TestContainersOfAProxyWithLogsRefuseNoRequestInADrain(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := stacks{cluster: managerWithWorkers(t, 2)}
	s.withWhoami(threeNodes...)
	s.awaitContainerd(threeNodes...)
	s = s.project(t, "shop", `services:
  proxy:
    image: `+whoamiImage+`
    entrypoint: [sh, -c, "hostname >>/var/log/nginx/error.log; exec swarmnet whoami"]
    dns: 127.0.0.1
    ports: ["8080:80"]
    volumes: ["/run/logs:/var/log/nginx"]
    x-swarmnet: {health-tcp: 80}
    healthcheck: {interval: 1s}
    deploy: {update_config: {order: start-first, monitor: 100ms}}
`)
	for _, node := range threeNodes {
		s.sh(node, "mkdir /run/logs")
	}
	s.startOn("n3", deployShop)
	requests := s.load(50, web("n1"))
	s.run(0, "swarmnet node update --availability drain --wait n3", "!waits")
	s.awaitContainers("n3", 0)
	requests.row(time.Now(), 50)
	for _, r := range requests.replies() {
		if r.Err != "" {
			t.Fatalf("a request has failed: %s", r.Err)
		}
	}
}

// The daemon is suspended before the write, so it cannot report that before the power fails.
func TestContainersKeepAFirstWriteJustBeforeAPowerCut(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	t.Parallel()
	s := diskLab(t, `services:
  db:
    image: localhost/volume
    command: [sh, -c, "until [ -e /signals/write ]; do sleep 0.1; done; echo orders >/data/rows; exec httpd -f"]
    volumes: ["/run/srv/signals:/signals:ro"]
    `+strings.Replace(quickRestarts, ", ", "\n    ", 1))
	for _, node := range threeNodes {
		s.sh(node, "mkdir /run/srv/signals")
	}
	s.startOn("n3", deployShop)
	s.soon("swarmnet volume ls --cluster --format '{{.State}} {{.Pristine}}'", "current true")
	volume := s.sh("n3", "swarmnet volume ls -q")
	s.suffer("n3", daemonHung)
	s.sh("n3", "touch /run/srv/signals/write")
	s.scriptSays("n3", "cat "+filepath.Join(s.Dir(), "n3/data/volumes", volume, "rows"), "orders")
	s.succeeds(s.Kill("n3"))
	s.awaitNode("n3", "down")
	s.reads("shop_db", "/index.html", "app")

	s.bootWithDisk("n3")
	s.soon("swarmnet doctor", "the volume on /data of shop_db has files on n3")
	s.run(0, "swarmnet --node n3 volume export -o left.tar "+volume+"; tar xf left.tar; cat rows", "orders")
}
