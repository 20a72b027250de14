package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// TestE2ESecretsStayPrivate plants secrets, and looks for them in the processes and directories of its lab. A node of
// a lab only sees its own processes. Each search must also find a public value, which proves that it works.
func TestE2ESecretsStayPrivate(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{
		Binary: binary, Managers: 1, Workers: 1, InitArgs: []string{"--autolock", "--node-down-after", "5m"},
	}), t}
	dir := t.TempDir()
	key, audit := c.unlockKeyIn(c.must("n1", "cluster", "unlock-key")), filepath.Join(dir, "audit")
	c.crashDaemon("n1", "locked", "--audit-log", audit)
	c.unlock("n1", key)
	c.awaitManagers(2, 1)
	c.bash("n1", "cd "+dir+`; umask 077
echo PASSWORD=planted-in-service >service.env; echo PASSWORD=planted-in-sandbox >sandbox.env
{ swarmnet cluster unlock-key -q; swarmnet cluster unlock-key -q --rotate; echo planted-in-service
  swarmnet cluster join-token -q worker; swarmnet cluster join-token -q manager; } | sed 's/^SN.*-//' >sealed
{ cat sealed; echo planted-in-; echo PRIVATE KEY; } >all
umask 0
swarmnet service create --name web --mode global --env-file service.env --health-cmd true --health-interval 100ms \
  -- sleep 86401
swarmnet run -d --name box --env-file sandbox.env -- sleep 86402
PASSWORD=planted-in-exec swarmnet exec -e PASSWORD box sleep 86403 &>/dev/null &
until grep -qsaP '^sleep\x0086403' /proc/[0-9]*/cmdline; do kill -0 $!; sleep .05; done
swarmnet cluster backup backup; swarmnet cluster admin-cert -o admin
{ swarmnet cluster info -f json; swarmnet events --since 1h --until 0s --filter type=cluster --format json; } >public`)
	c.scriptSays("n1", "cat "+audit, "Backup")
	for _, n := range []string{"n1", "n2"} {
		node := filepath.Join(c.Dir(), n)
		c.scriptSays(n, "swarmnet exec $(swarmnet ps -q -f name=^web) env", "planted-in-service")
		c.scriptSays(n, "head -n 1 "+node+"/data/agent/assignments", "assignments 3")
		for _, s := range []struct{ what, files, secrets, public string }{
			{"the process list", "/proc/[0-9]*/cmdline", "all", "8640[1]"},
			{"files that others may read", "/run/swarmnet " + node + " " + dir + " -perm /044", "all", "nameserver"},
			{"the daemon's log", c.Log(n), "all", "level="},
			{"the audit log", audit, "all", "SetUnlockKey"},
			{"the disk", node + "/data", "sealed", "CERTIFICATE"},
		} {
			grep := func(args string) string {
				return c.bash(n, "find "+s.files+" -type f -exec grep -las "+args+" {} + 2>/dev/null || true")
			}
			if grep("'"+s.public+"'") == "" {
				t.Errorf("%s: %s: %s is not found", n, s.what, s.public)
			}
			if found := grep("-Ff " + dir + "/" + s.secrets); found != "" {
				t.Errorf("%s: secrets in %s: %v", n, s.what, strings.Fields(found))
			}
		}
		// Binary keys cannot be planted, so the modes of their files are checked.
		if open := c.bash(n, "find "+node+"/data -type f -perm /077 ! -name '*.crt' 2>/dev/null || true"); open != "" {
			t.Errorf("%s: others may read %v", n, strings.Fields(open))
		}
	}
}
