package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2EDemo runs the demo as root and as an ordinary user. It must exit with 0 and print its figures.
func TestE2EDemo(t *testing.T) {
	t.Parallel()
	users := map[string]*syscall.SysProcAttr{"caller": nil}
	if os.Geteuid() == 0 {
		users["nobody"] = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	}
	for who, attr := range users {
		t.Run(who, func(t *testing.T) {
			t.Parallel()
			name := labtest.Name(t)
			before := labtest.Snapshot(name)
			cmd := exec.Command(binary, "lab", "demo", "--name", name)
			cmd.Dir, cmd.SysProcAttr = "/", attr
			out, err := cmd.CombinedOutput()
			if err != nil {
				t.Fatalf("lab demo: %v\n%s", err, out)
			}
			containers := "containers need root and containerd"
			if attr == nil && lab.CanRunContainerd() == nil {
				containers = "reached 3 containers"
			}
			if goError := regexp.MustCompile(`(?m)^ok .*(dial tcp|context deadline|Get ").*`).Find(out); goError != nil {
				t.Errorf("a check that has passed prints an error: %s", goError)
			}
			if remark := regexp.MustCompile(`(?mi)^(note|warning):.*`).Find(out); remark != nil {
				t.Errorf("a healthy cluster asks for attention: %s", remark)
			}
			if regexp.MustCompile(`of node n3\s+.* address move front n3`).Match(out) {
				t.Errorf("it moves the floating IP to its holder:\n%s", out)
			}
			for _, want := range []string{
				"dst 192.0.2.", "as a backend of port 8080", "passed to green and back", "refuses the connection",
				"from gossip",
				"== Measured", "answered again", containers, "everything checked out", "Next: ",
			} {
				if !strings.Contains(string(out), want) {
					t.Errorf("it does not print %q:\n%s", want, out)
				}
			}
			if i := strings.Index(string(out), "== Measured"); i >= 0 {
				t.Log(string(out[i:]))
			}
			labtest.Unchanged(t, name, before)
		})
	}
}
