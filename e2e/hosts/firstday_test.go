package hosts

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// server is the machine n2, as a Docker user has it: Debian 13 on its own kernel, with ufw and a container of Docker.
type server struct {
	site
	machines *nspawn
}

const (
	welcome     = "Welcome to nginx"
	dockersPort = 8000
	sitePort    = 8080 // the README publishes it
	privatePort = 5432 // the production checklist restricts it
)

func TestFirstDayOnADockerHost(t *testing.T) {
	if os.Getenv("SWARMNET_KERNEL") == "" {
		t.Skip("long: make e2e-hosts SUITE=qemu runs it")
	}
	s := newServer(t)
	t.Run("README", func(t *testing.T) { s.in(t).servesASite() })
	t.Run("reboot", func(t *testing.T) { s.in(t).keepsDockersPolicy() })
	t.Run("worker", func(t *testing.T) { s.in(t).besideDocker(s.in(t).livesAsAWorker) })
}

// in returns the server for a subtest.
func (s server) in(t *testing.T) server {
	s.t = t
	return s
}

// servesASite goes from the installation to a site that answers after a reboot, and purges the package.
func (s server) servesASite() {
	s.besideDocker(func() {
		s.followREADME()
		s.must("n2", "swarmnet doctor >/tmp/found || { cat /tmp/found; false; }; grep '8080/tcp: closed' /tmp/found")
		s.must("n2", fmt.Sprintf("ufw allow %d/tcp", sitePort))
		s.awaitPage(sitePort)
		s.must("n2", "nsenter --net=/run/swarmnet/netns/fabric grep Masq /proc/net/ip_vs")
		s.confinesAsDockerDoes()
		s.protectAPort()
	})
	s.reboot()
	s.besideDocker(func() {
		s.awaitPage(sitePort)
		s.await("n2", "swarmnet service ls | grep 'site_web .* 2/2 '")
		s.privatePortIsClosed()
		check(s.t, s.purge("n2"))
	})
}

// keepsDockersPolicy reboots without ufw, which would set the policy too. swarmnet's unit starts before Docker's.
func (s server) keepsDockersPolicy() {
	s.must("n2", fmt.Sprintf(`ufw --force disable; dpkg -i /packages/new/*.deb
		swarmnet run -d --name site --restart always -p %d:80 nginx:alpine`, sitePort))
	s.reboot()
	s.awaitPage(sitePort)
	s.awaitPage(dockersPort)
	s.must("n2", "iptables -S FORWARD | grep -x -- '-P FORWARD DROP'")
	s.must("n2", "swarmnet rm -f site; dpkg --purge swarmnet; ufw --force enable")
}

func newServer(t *testing.T) server {
	var s server
	s.site, s.machines = systemdSite(t)
	hub := newRegistry(t, s.machines)
	hub.push("nginx:alpine", labimage.File{
		Name: "etc/nginx/conf.d/default.conf", Mode: 0o644,
		Data: []byte("server { listen 80; return 200 '" + welcome + "'; }"),
	})
	s.powerOn()
	s.must("n2", `grep -x 'VERSION_ID="13"' /etc/os-release; aa-enabled
		grep -w memory /sys/fs/cgroup/cgroup.controllers
		printf '::1 localhost\n`+router+" "+dockerHub+`\n' >>/etc/hosts
		echo '`+string(hub.cert)+`' >>/etc/ssl/certs/ca-certificates.crt
		useradd --create-home reader; echo 'reader ALL=NOPASSWD: ALL' >/etc/sudoers.d/reader
		cp -r /packages/old ~reader/dist`)
	s.must("n2", "ufw allow 23/tcp; ufw --force enable; systemctl restart docker")
	s.must("n2", fmt.Sprintf("docker run -d --name old --restart always --dns %s -p %d:80 nginx:alpine",
		router, dockersPort))
	return s
}

func (s server) powerOn() {
	check(s.t, s.machines.bootSystem("n2", prepared(s.t, "server"), prepared(s.t, "../vm/trixie/root")))
	s.await("n2", "systemctl is-system-running --wait | grep -Ex 'running|degraded'") // polling would slow it down
}

// reboot starts the emulator again, because it exits when its guest reboots.
func (s server) reboot() {
	s.t.Log("reboot")
	_, _ = s.run("n2", "systemctl reboot") // the shutdown may end the script
	labtest.Within(s.t, commandTimeout, "n2 to shut down", func() error {
		if !s.machines.on["n2"].off() {
			return errors.New("it still runs")
		}
		return nil
	})
	s.powerOn()
}

// followREADME saves the README's files and types its lines, each once, as a user who may use sudo. The packages have
// been built before.
func (s server) followREADME() {
	blocks, _, err := manual.Read("../../README.md")
	check(s.t, err)
	for _, b := range blocks {
		if b.File() != "" {
			s.must("n2", "cat >~reader/"+b.File()+" <<'END'\n"+b.Text+"END")
		}
		if b.Info != "console" {
			continue
		}
		for line := range strings.Lines(b.Text) {
			out := s.must("n2", "cd ~reader; runuser -u reader -- bash -e <<'END'\nmake() { :; }\n"+line+"END")
			s.t.Logf("$ %s%s", line, out)
			warns := strings.Contains(line, "swarmnet ") && strings.Contains(strings.ToLower(out), "warning")
			wrongPage := strings.HasPrefix(line, "curl ") && !strings.Contains(out, welcome)
			if warns || wrongPage {
				s.t.Errorf("unexpected output of %s", line)
			}
		}
	}
}

// confinesAsDockerDoes checks that a container under AppArmor can create a user namespace, but only with SYS_ADMIN.
func (s server) confinesAsDockerDoes() {
	const try = " nginx:alpine sh -c 'cat /proc/self/attr/current; unshare -U echo allowed 2>/dev/null || echo denied'"
	for flags, want := range map[string]string{"": "denied", "--cap-add SYS_ADMIN": "allowed"} {
		got := s.must("n2", "swarmnet run --rm --network none "+flags+try)
		if !strings.HasSuffix(got, "swarmnet-default (enforce)\n"+want) { // a slow start prints its progress first
			s.t.Errorf("with the flags %q, a user namespace must be %s: %s", flags, want, got)
		}
	}
}

// protectAPort follows the checklist's recipe for ufw, which admits the test's client. Then it withdraws that rule.
func (s server) protectAPort() {
	s.must("n2", fmt.Sprintf("swarmnet service update --publish-add %d:80 site_web", privatePort))
	blocks, _, err := manual.Read("../../docs/operate/production.md")
	check(s.t, err)
	for _, b := range blocks {
		if strings.HasPrefix(b.Text, "ufw ") {
			s.must("n2", b.Text)
		}
	}
	s.awaitPage(privatePort)
	s.must("n2", fmt.Sprintf("ufw delete allow from %s to any port %d proto tcp",
		router, privatePort))
	s.privatePortIsClosed()
}

func (s server) privatePortIsClosed() {
	s.t.Helper()
	s.await("n2", fmt.Sprint("curl -sS localhost:", privatePort))
	if err := s.getPage(privatePort, 5*time.Second); !os.IsTimeout(err) {
		s.t.Errorf("ufw must drop a request to port %d, but its error is %v", privatePort, err)
	}
}

// livesAsAWorker joins the cluster of n1 through the ports that the manual names, upgrades, and purges the package.
func (s server) livesAsAWorker() {
	check(s.t, s.install("n1"))
	s.must("n1", "swarmnet cluster init --node-down-after 5m; "+publish) // an emulated daemon restarts slowly
	token := s.must("n1", "swarmnet cluster join-token -q worker")
	s.must("n2", "ufw allow 7946; ufw allow 4789/udp; ufw allow 8080/tcp")
	before := s.state("n2")
	s.must("n2", "dpkg -i /packages/old/*.deb"+trustUnderlay+"swarmnet cluster join --token "+token+" "+s.addr("n1"))
	s.answers(2, "n1", "n2")
	const limited = "grep -rx 67108864 --include memory.max /sys/fs/cgroup/system.slice/swarmnet.service"
	s.must("n2", "swarmnet run -d --memory 64m -- sleep 10000; "+limited)
	s.undisturbed("n2", func() {
		s.must("n2", "dpkg -i /packages/new/*.deb; "+runsNewVersion)
		s.await("n2", limited)
		s.answers(2, "n1", "n2")
	})
	s.must("n2", "dpkg --purge swarmnet")
	s.unchanged("n2", before)

	// runc enables all controllers in the unit's cgroup. The daemon must be able to start there again.
	s.must("n2", "dpkg -i /packages/new/*.deb; swarmnet run -d --name box --memory 64m nginx:alpine; "+limited)
	s.undisturbed("n2", func() {
		s.must("n2", "systemctl restart swarmnet; swarmnet exec box true")
		s.await("n2", limited)
	})
	s.must("n2", "swarmnet rm -f box; ! "+limited)
}

// besideDocker fails the test if do restarts Docker, containerd or Docker's container, or fails a request to it.
func (s server) besideDocker(do func()) {
	const processes = "docker inspect -f {{.State.Pid}} old; systemctl show -p MainPID docker containerd"
	s.awaitPage(dockersPort)
	was := s.must("n2", processes)
	ctx, stop := context.WithCancel(s.t.Context())
	var client sync.WaitGroup
	defer client.Wait()
	defer stop()
	client.Go(func() {
		for pace := time.Tick(time.Second / 2); ctx.Err() == nil; <-pace {
			if err := s.getPage(dockersPort, labtest.Patience(20*time.Second)); err != nil {
				s.t.Errorf("a request to Docker's container fails: %v", err)
				return
			}
		}
	})
	do()
	if is := s.must("n2", processes); is != was {
		s.t.Errorf("Docker's processes were %q, and are %q", was, is)
	}
}

func (s server) awaitPage(port int) {
	s.t.Helper()
	labtest.Within(s.t, commandTimeout, fmt.Sprint("port ", port, " to answer"), func() error {
		return s.getPage(port, 5*time.Second)
	})
}

// getPage asks for nginx's page from outside the server, over a new connection.
func (s server) getPage(port int, timeout time.Duration) error {
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = s.machines.lan.Do(func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	response, err := client.Get(fmt.Sprintf("http://%s:%d", s.addr("n2"), port))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	page, err := io.ReadAll(response.Body)
	if err == nil && string(page) != welcome {
		err = fmt.Errorf("the page is %q", page)
	}
	return err
}
