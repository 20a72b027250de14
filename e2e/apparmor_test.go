package e2e

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/lab/labimage"
)

// A confined container serves a published port over an encrypted network, takes commands, and stops.
func TestContainersLongUnderAppArmor(t *testing.T) {
	slowContainers(t)
	needContainers(t)
	if loaded, _ := os.ReadFile("/sys/kernel/security/apparmor/profiles"); len(loaded) == 0 {
		t.Skip("needs AppArmor")
	}
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.startContainerd("n2")
	c.awaitContainerd("n2")
	c.must("n2", "image", "load", "-i", imageArchive(t, appImage, labimage.New(map[string]any{}, busyboxLayer(t))))
	c.sh("n1", `swarmnet network create -d overlay --opt encrypted app
		swarmnet service create --name web --network app -p 8080:80 --constraint node.hostname==n2 --dns 127.0.0.9 \
			--limit-memory 64M --stop-grace-period 1s `+inApp+` -- busybox httpd -f -h /tmp`)
	c.sh("n2", `swarmnet exec $(swarmnet ps -q) -- sh -c 'cat /proc/1/attr/current >/tmp/profile'`)
	c.awaitOutput("n1", "busybox wget -Y off -qO- "+web("n1")+"/profile", `swarmnet-default \(enforce\)`)
	c.rm("web")
	c.awaitOutput("n2", "swarmnet ps -q && echo none", "^none$")
}
