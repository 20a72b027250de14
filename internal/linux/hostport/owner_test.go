package hostport

import (
	"net"
	"os"
	"os/exec"
	"testing"
)

// The child shares a socket with this process, which comes before it in /proc.
func TestOwnSocketIsNotBlamedOnAnotherProcess(t *testing.T) {
	const inChild = "HOSTPORT_TEST_CHILD"
	if os.Getenv(inChild) != "" {
		link, err := os.Readlink("/proc/self/fd/3")
		if who := owner(map[string]bool{link: true}); err != nil || who.PID != os.Getpid() {
			t.Fatalf("process %d finds %v, %v", os.Getpid(), who, err)
		}
		return
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: t.TempDir() + "/s"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	shared, err := l.File()
	if err != nil {
		t.Fatal(err)
	}
	defer shared.Close()
	child := exec.Command("/proc/self/exe", "-test.run", t.Name())
	child.Env, child.ExtraFiles = []string{inChild + "=1"}, []*os.File{shared}
	if out, err := child.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
