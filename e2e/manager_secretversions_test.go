package e2e

import (
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// planted begins each secret of these tests. Its base64 is the beginning of theirs.
const planted = "sown-pearl-9"

// keepsNoSecret searches a node's directories, its log, containerd's files and the arguments of its processes. public
// must be found, which proves that the search works. Neither planted nor the others may be found.
func (c cluster) keepsNoSecret(node, public string, others ...string) {
	c.t.Helper()
	search := func(texts ...string) string {
		patterns := filepath.Join(c.t.TempDir(), "patterns")
		c.succeeds(os.WriteFile(patterns, []byte(strings.Join(texts, "\n")), 0o644))
		return c.bash(node, fmt.Sprintf("grep -rlas -D skip -Ff %s /run /proc/[0-9]*/cmdline %s %s || true",
			patterns, filepath.Join(c.Dir(), node), c.Log(node)))
	}
	if search(public) == "" {
		c.t.Errorf("%s: %s is not found", node, public)
	}
	secrets := append(others, planted, base64.StdEncoding.EncodeToString([]byte(planted)))
	if found := search(secrets...); found != "" {
		c.t.Errorf("%s has a secret in %v", node, strings.Fields(found))
	}
}

// inTask waits until a script in the one running task of a service on a node prints a text.
func (c cluster) inTask(node, service, script, want string) {
	c.t.Helper()
	c.scriptSays(node, fmt.Sprintf("swarmnet exec $(swarmnet ps -q -f label=swarmnet.service=%s) sh -c '%s' | xargs",
		service, script), want)
}

// TestE2ESecretsOfAService follows a secret from its creation through updates, restarts and a restore.
func TestE2ESecretsOfAService(t *testing.T) {
	long(t)
	t.Parallel()
	c, dir := pairAndSpareHost(t), t.TempDir()
	c.crashDaemon("n1", "active manager autolock=false", "--audit-log", dir+"/audit", "--log-level", "debug")
	c.awaitManagers(2, 1)
	c.bash("n1", "cd "+dir+"; echo "+planted+`-one | swarmnet secret create db -
printf '#!/bin/sh\necho {{.Service.Name}} {{.Service.Labels.a}} {{secret "db" | len}}' |
  swarmnet config create --template-driver golang hello -
swarmnet service create --name web --label a=b --constraint node.hostname==n2 --update-monitor 100ms \
  --rollback-monitor 100ms --update-failure-action rollback --restart-delay 10ms --secret db --secret db,env=DB \
  --config hello,mode=555 -- sh -c 'case $DB in *-bad) exit 1; esac; exec sleep 1d'`)
	const reads = `cat /run/secrets/db; echo "<$DB>"; /run/configs/hello; touch /run/secrets/db || echo read-only`
	has := func(version string) {
		t.Helper()
		c.inTask("n2", "web", reads, fmt.Sprintf("%s-%s <%[1]s-%s> web b 17 read-only", planted, version, version))
	}
	has("one")
	c.bash("n2", "absent /secrets /proc/self/mountinfo") // only the task has the tmpfs
	c.crashDaemon("n2", "active worker autolock=false")
	has("one")

	c.bash("n1", "echo "+planted+"-two | swarmnet secret update db -", "web: service converged")
	has("two")
	c.must("n1", "service", "update", "web", "--update-monitor", "1h")
	c.bash("n1", "echo "+planted+"-bad | swarmnet secret update --verify 1m db - 2>&1 || echo status $?",
		"rolled back", "status 1")
	has("two")
	c.bash("n1", "swarmnet secret ls", "web (old version)")
	c.refused("n1", 1, []string{"in use by service web"}, "secret", "rm", "db")

	c.showsNoSecret(dir)
	c.keepsNoSecret("n1", "CERTIFICATE")
	c.keepsNoSecret("n2", "/run/secrets/db")

	// The second task of this service waits for its delay, so it has not started when its node loses the power.
	c.bash("n1", "swarmnet service create -d --name late --constraint node.hostname==n2 --restart-delay 1h "+
		"--secret db -- false")
	c.scriptSays("n1", "swarmnet service ps --no-trunc late", "ready to start")
	c.stopDaemon("n2")
	c.succeeds(c.Kill("n1"))
	c.succeeds(c.Kill("n2"))
	c.startDaemon("n2")
	c.scriptSays("n2", "swarmnet ps -a --no-trunc", "waiting for a manager to send its secrets")

	c.bash("n3", "cd "+dir+"; swarmnet cluster restore --trial --passphrase-file phrase sealed")
	c.bash("n3", "swarmnet node update --availability active n3; "+
		"swarmnet service update -d web --constraint-rm node.hostname==n2")
	c.inTask("n3", "web", reads, planted+"-two")
	c.bash("n3", "swarmnet service rm web; swarmnet secret rm db; swarmnet config rm hello")
	// cat fails if a process exits meanwhile, so the output shows that it has read the others.
	c.mustScript(script{node: "n3", text: "cat /proc/[0-9]*/mountinfo", status: anyStatus,
		pieces: []string{" /proc "}, lacks: "/secrets"})
}

// showsNoSecret collects all that each role can ask n1 for. It leaves a sealed backup in dir.
func (c cluster) showsNoSecret(dir string) {
	c.t.Helper()
	out := c.bash("n1", "cd "+dir+`; exec 2>&1; echo a long phrase >phrase
swarmnet cluster backup --passphrase-file phrase sealed; swarmnet cluster backup - >/dev/null
for role in read-only operator admin; do
  swarmnet cluster admin-cert --name $role --role $role -o $role
  s="swarmnet -H 192.0.2.1:4747 --cert-path $role"
  $s secret ls --format json; $s secret inspect db; $s secret inspect --pretty db; $s service inspect web
  $s inspect $($s service ps -q web); $s events --since 1h --until 0s --format json
  echo "$role reads $($s config inspect -f '{{.Text}}' hello | wc -w) words"
done
swarmnet -H 192.0.2.1:4747 --cert-path read-only secret rm db || true
swarmnet probe get `+metricsURL+`/metrics; cat audit; tr -cd '[:print:]' <sealed`,
		"can read its secrets", "read-only reads 0 words", "operator reads 8 words", "needs the role operator",
		`"Type":"secret"`, "Control/PutSecret", "swarmnet_")
	out += c.bash("n2", "swarmnet inspect $(swarmnet ps -aq)")
	url, _ := c.dashboard("n1")
	page := c.logged(interpreter(c.t, "curl", "--version") + " -sSN --noproxy '*' " + url + "v1/stream")
	c.awaitOutput("n1", page, "hello|web")
	out += c.bash("n1", page)
	for _, text := range []string{planted, base64.StdEncoding.EncodeToString([]byte(planted))} {
		if i := strings.Index(out, text); i >= 0 {
			c.t.Errorf("a secret is shown after %q", out[max(0, i-200):i])
		}
	}
}

// TestE2EChangingASecretFailsNoRequest sends at least 2,000 requests.
func TestE2EChangingASecretFailsNoRequest(t *testing.T) {
	long(t)
	t.Setenv("SWARMNET_RATE", fmt.Sprint(number("SWARMNET_RATE", labtest.Load(1000))))
	t.Setenv("SWARMNET_CLIENTS", fmt.Sprint(number("SWARMNET_CLIENTS", 20)))
	t.Setenv("SWARMNET_REQUESTS", fmt.Sprint(number("SWARMNET_REQUESTS", 1000)))
	c := up(t)
	c.bash("n1", "swarmnet network create -d overlay app; echo one | swarmnet secret create db -")
	c.createWhoami("web", 8080, 3, "--secret", "db", "--update-monitor", "100ms")
	c.floodAll(8080, three...).during("a new version of a secret", func() {
		c.bash("n1", "echo two | swarmnet secret update db -")
	})
	for _, n := range three {
		c.bash(n, "for t in $(swarmnet ps -q); do swarmnet exec $t grep two /run/secrets/db; done")
	}
}

// TestContainersGetSecretsAndALogin has a worker without a login of its own.
func TestContainersGetSecretsAndALogin(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker-registry", "openssl")
	t.Parallel()
	p := page{cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 1, Workers: 1}), t}}
	p.startContainerd("n1", "n2")
	dir := p.startRegistries()
	p.pushApp("one")
	for _, n := range []string{"n1", "n2"} {
		p.sh(n, fmt.Sprintf("install -D -t %s/certs.d/%s %s/ca.crt", p.DockerConfig(n), tlsRegistry, dir))
	}
	p.awaitContainerd("n1", "n2")
	login := p.logIn("n1", registryPassword)
	p.bash("n1", "echo "+planted+` | swarmnet secret create db -; echo site | swarmnet config create site -`)
	const image = tlsRegistry + "/app:1"
	with := "DOCKER_CONFIG=" + p.DockerConfig("n1") + " swarmnet service "
	p.bash("n1", with+`create --name app --with-registry-auth --constraint node.hostname==n2 --read-only --user 1000 \
  --update-monitor 100ms --health-cmd 'test "$DB"' --health-interval 200ms --secret db,uid=1000,mode=400 \
  --secret db,env=DB --config site --entrypoint sleep --image `+image+" 1d")
	const reads = `stat -c "%u %a" /run/secrets/db; cat /run/secrets/db /site; echo "<$DB>"
tr "\0" "\n" </proc/1/environ | grep DB=; cat /proc/1/comm version`
	const read = "1000 400 " + planted + " site <" + planted + "> DB=" + planted
	p.inTask("n2", "app", reads, read+" sleep one")
	p.crashDaemon("n2", "active worker autolock=false")
	p.inTask("n2", "app", reads, read+" sleep one")
	p.keepsNoSecret("n2", "/run/secrets/db")

	tasks := p.must("n1", "service", "ps", "-q", "app")
	p.logIn("n1", "expired")
	p.bash("n1", with+"update --with-registry-auth app")
	p.logIn("n1", registryPassword)
	p.bash("n1", with+"update --with-registry-auth app")
	if now := p.must("n1", "service", "ps", "-q", "app"); now != tasks {
		t.Errorf("new logins have changed the tasks from %s to %s", tasks, now)
	}
	p.pushApp("two")
	p.types("n1", "service update --init app --image "+image)
	p.inTask("n2", "app", `echo "<$DB>"; cat version /proc/$(pidof sleep)/environ | grep -ao -e two -e DB=sown`,
		"<"+planted+"> two DB=sown")
	p.keepsNoSecret("n2", "/run/secrets/db", login, registryPassword)
}
