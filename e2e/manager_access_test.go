package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/userns"
)

// TestE2ERolesAndAuditLog follows an operator and a reader, who call a follower, from their certificates to their end.
func TestE2ERolesAndAuditLog(t *testing.T) {
	alsoRaced()
	t.Parallel()
	curl, dir := interpreter(t, "curl", "--version"), t.TempDir()
	flags := []string{"--audit-log", "/run/audit.log", "--web-addr", ":9748"}
	c := hosts(t, 2, flags...)
	c.must("n1", "cluster", "init")
	token := strings.TrimSpace(c.must("n1", "cluster", "join-token", "-q", "manager"))
	c.must("n2", "cluster", "join", "--token", token, "192.0.2.1")
	c.bash("n1", "cd "+dir+`
swarmnet cluster admin-cert --name ann --role operator -o ann
swarmnet cluster admin-cert --name rob@example.org --role read-only -o rob`)
	as := func(name, line string) []string {
		return strings.Fields("--host 192.0.2.2:4747 --cert-path " + dir + "/" + name + " " + line)
	}
	for flag, status := range map[string]int{"--name=a/b": 2, "--name=": 2, "--role=root": 2, "--expiry=0s": 1} {
		c.refused("n1", status, nil, "cluster", "admin-cert", flag, "-o", dir+"/bad")
	}
	c.bash("n1", "test ! -e "+dir+"/bad")
	c.refused("n1", 1, []string{"no-one does not exist"}, "cluster", "admin-cert", "revoke", "no-one")

	c.must(lab.Outside, as("ann", "service create --name web -e KEY=sesame -- sleep 1000")...)
	c.must(lab.Outside, as("ann", "service update -d --replicas 2 web")...)
	c.refused(lab.Outside, 1, []string{"ann has the role operator"}, as("ann", "cluster join-token manager")...)
	c.refused(lab.Outside, 1, []string{"needs the role operator"}, as("rob", "service rm web")...)
	rob := "swarmnet " + strings.Join(as("rob", ""), " ")
	c.bash(lab.Outside, "for x in 'node ls' 'network ls' 'service ps web' 'service inspect web'; do "+rob+" $x; done",
		"KEY=(hidden)")
	for _, node := range []string{"n1", "n2"} {
		c.awaitOutput(node, "swarmnet events --since 1h --until 0s -f actor=admin:ann",
			`; Replicas: 1 -> 2; from `+lab.Addr(lab.Outside).String()+` via n2`)
	}

	browser := "cd " + dir + "/rob; " + curl +
		" -sSN --noproxy '*' --cacert ca.pem --cert cert.pem --key key.pem https://192.0.2.2:9748/"
	c.bash("n1", browser+"v1/trace -X POST", "needs the role operator")
	page, events := c.logged(browser+"v1/stream"), c.logged(rob+" events --since 1")
	c.awaitOutput("n1", page, "data: ")
	c.awaitOutput("n1", events, "admin-cert create rob")
	c.must("n1", "cluster", "admin-cert", "revoke", "rob@example.org")
	c.awaitOutput("n1", page, `status \d+$`)
	c.awaitOutput("n1", events, `was revoked.*\nstatus 1`)
	c.bash("n1", browser, "was revoked")
	c.awaitOutput("n2", "swarmnet cluster admin-cert ls 2>&1", `ann +operator +valid .*\n.* read-only +revoked .*local$`)

	c.bash("n2", "swarmnet run -d --name box -- sleep 1000; swarmnet exec -e KEY=sesame box echo hello")
	c.stopDaemon("n2")
	c.startDaemon("n2", flags...)
	c.awaitOutput("n1", "swarmnet node update --label-add last=1 n1", "n1")
	for _, node := range []string{"n1", "n2"} {
		c.awaitOutput(node, "cat /run/audit.log", `Labels\[last]`)
		log := c.bash(node, "cat /run/audit.log", `{"Field":"Revoked","Old":"false","New":"true"}`, `"From":"uid=0`)
		lines[map[string]any](t, log)
		for text, want := range map[string]int{`"Old":"1","New":"2"`: 1, "sesame": 0, token: 0, `"gap"`: 0} {
			if got := strings.Count(log, text); got != want {
				t.Errorf("the log of %s has %s %d times, want %d:\n%s", node, text, got, want, log)
			}
		}
	}
	c.bash("n2", "cat /run/audit.log", `"Request":{"role":"ROLE_MANAGER"},"Result":"PermissionDenied"`,
		`"Method":"Local/Exec","Request":{"command":"echo hello"`)
}

func TestE2EAuditLogOutlastsFullDiskAndLogrotate(t *testing.T) {
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}
	for flag, why := range map[string]string{
		"--audit-log=audit.log": "absolute path", "--audit-log=/run/none/log": "no such file",
		"--audit-log=/run": "directory", "--socket-group=no-such-group": "groupadd",
	} {
		c.refused("n1", 1, []string{why}, "daemon", "--log-level=error", "--data-dir=/run/data", flag)
	}
	c.bash("n1", "mkdir /run/log; mount -t tmpfs -o size=256k,mode=755 tmpfs /run/log")
	const log = "/run/log/swarmnet-audit.log"
	c.startDaemon("n1", "--audit-log", log)
	c.must("n1", "network", "create", "first")
	c.awaitOutput("n1", "cat "+log, "first")
	c.bash("n1", `cat /dev/zero >/run/log/filler || true
for i in $(seq 30); do swarmnet network create first || true; done # more than the last block takes
swarmnet network create second`)
	c.awaitOutput("n1", "swarmnet doctor -q", "audit-log.*no space left")
	c.awaitHTTP("n1", "http://127.0.0.1:9747/metrics", "swarmnet_audit_log_failing 1")
	c.bash("n1", "rm /run/log/filler")
	c.awaitOutput("n1", "cat "+log, "second")
	if text := c.bash("n1", "cat "+log); len(lines[map[string]any](t, text)) != 32 {
		t.Errorf("want 32 records:\n%s", text)
	}

	t.Run("logrotate", func(t *testing.T) {
		c, logrotate := c.on(t), interpreter(t, "/usr/sbin/logrotate", "--version")
		page, _ := filepath.Abs("../docs/operate/access.md")
		c.bash("n1", `umask 022; sed -n '/^.var.log.*{/,/^}/{s/var/run/;p}' `+page+" >/run/rotate.conf\n"+
			logrotate+" -f -s /run/rotate.state /run/rotate.conf; swarmnet network create third")
		c.awaitOutput("n1", "cat "+log, `^.*third.*$`)
		c.bash("n1", "stat -c mode=%a "+log+"; cat "+log+".1", "mode=600", "second")
	})
}

func TestE2ESocketGroup(t *testing.T) {
	t.Parallel()
	if userns.Of() != userns.Full {
		t.Skip("a lab in a user namespace has one user")
	}
	c := hosts(t, 1, "--socket-group", "4242")
	c.bash("n1", "install -m 755 "+binary+" /run/client")
	const user = "setpriv --reuid 4000 --regid 4000 "
	const member, other = user + "--groups 4242 /run/client ", user + "--clear-groups /run/client "
	c.bash("n1", member+"run --name box -- echo hello; "+member+"cluster init", "hello")
	c.bash("n1", member+"network create -d overlay app")
	c.awaitOutput("n1", member+"events --since 1h --until 0s",
		`sandbox create box .*from uid=4000(?s:.*)network create app .*from uid=4000`)
	c.awaitOutput("n1", other+"ps 2>&1", "may not use the daemon")
	c.stopDaemon("n1")
	c.startDaemon("n1", "--socket-group=")
	c.awaitOutput("n1", member+"ps 2>&1; stat -c %a /run/swarmnet", "may not use the daemon.*\n700")
}

func TestE2EAdminCertOfTheFirstVersion(t *testing.T) {
	slow(t)
	old := releasedProgram(t, "SWARMNET_LEVEL1")
	c, dir := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, NoCluster: true}), t}, t.TempDir()
	if err := c.StartVersion(t.Context(), "n1", old); err != nil {
		t.Fatal(err)
	}
	c.bash("n1", old+" cluster init; "+old+" cluster admin-cert -o "+dir+"/old")
	c.stopDaemon("n1")
	c.succeeds(c.StartVersion(t.Context(), "n1", binary))
	c.awaitOutput("n1", "swarmnet node ls >/dev/null && swarmnet cluster info --format {{.FeatureLevel}}", `^\d\d`)
	with := func(name string) string { return "swarmnet --host 192.0.2.1:4747 --cert-path " + dir + "/" + name }
	c.bash("n1", with("old")+" cluster admin-cert -o "+dir+"/new")
	c.bash("n1", "swarmnet cluster admin-cert ls 2>&1", "admin:admin", "revoke --unlisted")
	c.must("n1", "cluster", "admin-cert", "revoke", "--unlisted")
	for name, want := range map[string]string{"old": "was revoked", "new": "Leader"} {
		c.awaitOutput("n1", with(name)+" node ls 2>&1", want)
	}
}
