package e2e

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

// A confined container serves a published port over an encrypted network, takes commands, and stops. A new daemon
// replaces the profile meanwhile.
func TestContainersUnderAppArmor(t *testing.T) {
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

	const label = " --rm --network none " + inApp + " -- cat /proc/self/attr/current"
	c.sh("n2", "echo 'profile own flags=(attach_disconnected) { file, capability, signal, }' | apparmor_parser -qrK")
	c.sh("n2", "swarmnet run --security-opt apparmor=own"+label, "own (enforce)")
	c.sh("n2", "swarmnet run --security-opt apparmor=unconfined"+label, "unconfined")
	c.sh("n2", "swarmnet run --privileged"+label, "unconfined")

	// An earlier version has loaded a profile that lets a process with a stack of labels signal nobody.
	c.sh("n2", `echo 'profile swarmnet-default flags=(attach_disconnected) { file, capability, network, unix,
		signal (receive), signal (send) peer=swarmnet-default, }' | apparmor_parser -qrK
		echo 'profile runc flags=(attach_disconnected) { file, capability, signal, }' | apparmor_parser -qrK`)
	signals := func(label, pid string) string {
		return c.sh("n2", "aa-exec -p '"+label+"' -- sh -c 'kill -CONT "+pid+" && echo allowed || echo denied'")
	}
	if got := signals("swarmnet-default//&unconfined", "$$"); got != "denied" {
		t.Errorf("under the old profile, a signal is %s", got)
	}
	c.succeeds(c.Stop("n2", false))
	c.succeeds(c.Start(t.Context(), "n2"))
	c.awaitOutput("n2", "swarmnet ps -q", ".") // the daemon loads the profile before it answers
	for _, label := range []string{"swarmnet-default", "swarmnet-default//&unconfined", "runc//&swarmnet-default"} {
		if got := signals(label, "$$"); got != "allowed" {
			t.Errorf("a signal of %s to itself is %s", label, got)
		}
		if got := signals(label, "$(cat /run/containerd.pid)"); got != "denied" {
			t.Errorf("a signal of %s to the host is %s", label, got)
		}
	}
	c.rm("web")
	c.awaitOutput("n2", "swarmnet ps -q && echo none", "^none$")
}
