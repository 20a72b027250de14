package e2e

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// proxyLab has the managers n1 to n3 and the worker n4. Each manager runs Traefik and examples/haproxy in front of the
// global service web. Traefik also routes /bytes to the service solo, whose only task is on n4.
type proxyLab struct {
	cluster
	managers []string // those with power
}

const (
	traefikPort = 8000
	haproxyPort = 8001
)

func upWithProxies(t *testing.T) *proxyLab {
	testenv.NeedsPrograms(t, "/usr/sbin/haproxy")
	traefik, err := exec.LookPath("traefik")
	if err != nil {
		t.Skip("traefik is not in PATH: make e2e SUITE=slow installs it if there is micromamba")
	}
	example := buildExample(t, "haproxy")
	config := lab.Config{Binary: binary, Workers: 1}
	config.DaemonArgs = []string{"--dns", lab.Addr(lab.Outside).String(), "--docker-api-addr", ":2376"}
	p := &proxyLab{cluster{labtest.Up(t, config), t}, slices.Clone(three)}

	t.Cleanup(func() {
		if t.Failed() {
			r, _ := p.Run(context.Background(), p.managers[0], "sh", "-c",
				"for s in haproxy traefik1; do swarmnet service logs --tail 10 $s; done")
			t.Log(r.Stdout, r.Stderr)
		}
	})

	// A retry would hide a dead backend.
	text, err := os.ReadFile("../examples/haproxy/haproxy.cfg")
	p.succeeds(err)
	dir := t.TempDir()
	withoutRetries := strings.Replace(string(text), "option redispatch 1", "retries 0", 1)
	p.succeeds(os.WriteFile(filepath.Join(dir, "haproxy.cfg"), []byte(withoutRetries), 0o644))

	p.sh("n1", fmt.Sprintf(`cd %[1]s; swarmnet cluster admin-cert --role read-only -o admin
		swarmnet network create -d overlay app
		behind() {
			name=$1 rule=$2; shift 2
			swarmnet service create --name $name --network app --health-tcp 80 --health-interval 1s --drain-delay 8s "$@" \
				--label "traefik.http.routers.$name.rule=$rule" \
				--label traefik.http.services.$name.loadbalancer.server.port=80 -- swarmnet whoami
		}
		behind web 'Path("/json")' --mode global --update-parallelism 2
		behind solo 'PathPrefix("/bytes")' --constraint node.hostname==n4
		for i in 1 2 3; do
			swarmnet service create --name traefik$i --constraint node.hostname==n$i --network app --workdir $PWD/admin \
				--publish mode=host,published=%[2]d,target=80 -- %[3]s --global.checkNewVersion=false \
				--entrypoints.web.address=:80 --providers.swarm.refreshSeconds=1 \
				--providers.swarm.endpoint=tcp://192.0.2.$i:2376 --providers.swarm.tls.ca=ca.pem \
				--providers.swarm.tls.cert=cert.pem --providers.swarm.tls.key=key.pem
		done
		swarmnet service create --name haproxy --mode global --constraint node.role==manager --network app \
			--publish mode=host,published=%[4]d,target=80 \
			--env SWARMNET_HOST=%[6]s --env SWARMNET_CERT_PATH=$PWD/admin -- \
			sh -ec 'cd $(mktemp -d -p %[1]s); cp ../haproxy.cfg .; PATH=$PATH:/usr/sbin exec %[5]s web app 80'`,
		dir, traefikPort, traefik, haproxyPort, example, threeManagers))
	return p
}

func (p *proxyLab) urls() (urls []string) {
	for _, node := range p.managers {
		for _, port := range []int{traefikPort, haproxyPort} {
			urls = append(urls, fmt.Sprintf("http://%s:%d", lab.Addr(node), port))
		}
	}
	return urls
}

// answeredOnlyBy returns an error unless all requests have succeeded, and exactly these nodes have answered.
func answeredOnlyBy(replies []probe.Reply, nodes []string) error {
	seen := map[string]bool{}
	for _, r := range replies {
		if r.Err != "" {
			return fmt.Errorf("%s: %s", r.URL, r.Err)
		}
		seen[r.Answer.Node] = true
	}
	if got := slices.Sorted(maps.Keys(seen)); !slices.Equal(got, nodes) {
		return fmt.Errorf("%s: %v have answered", replies[0].URL, got)
	}
	return nil
}

// routeTo waits until each proxy uses the tasks on exactly these nodes. From then on, no request may fail. It also
// checks that the CLI names the same tasks.
func (p *proxyLab) routeTo(nodes ...string) {
	p.t.Helper()
	const twoRounds = 8 // these have a whole round, wherever they begin
	began := time.Now()
	for _, url := range p.urls() {
		labtest.Eventually(p.t, fmt.Sprint("answers from ", nodes), func() error {
			return answeredOnlyBy(p.askWithin(labtest.Patience(time.Second), twoRounds, url), nodes)
		})
	}
	p.t.Logf("all proxies use %v after %.1f s", nodes, time.Since(began).Seconds())
	for _, url := range p.urls() {
		p.succeeds(answeredOnlyBy(p.ask(60, url), nodes))
	}
	const listed = "swarmnet service ps web --format '{{if .Backend}}{{.Node}}{{end}}' | sort | xargs"
	p.awaitOutput(p.managers[0], listed, "^"+strings.Join(nodes, " ")+"$")
}

func (p *proxyLab) updateUnderRequests() {
	const updated = "/run/updated"
	requests := p.startCommand(lab.Outside, "sh", "-ec",
		"until [ -e "+updated+" ]; do swarmnet probe ask --count 12 "+strings.Join(p.urls(), " ")+" | tr -d '\\n'; echo; done")
	requests.prints(p.t, "\n")
	p.must("n1", "service", "update", "--force", "web")
	p.awaitRunning("web", 4)
	p.sh(lab.Outside, "touch "+updated)
	tasks, count := map[string]bool{}, 0
	for line := range strings.Lines(requests.finish(p.t)) {
		for _, r := range decode[[]probe.Reply](p.t, line) {
			if r.Err != "" {
				p.t.Errorf("during the update: %s: %s", r.URL, r.Err)
				continue
			}
			tasks[r.Answer.Task] = true
			count++
		}
	}
	p.t.Log(count, "answers during the update")
	if len(tasks) <= 4 {
		p.t.Errorf("only %d tasks have answered, so the requests have missed the update", len(tasks))
	}
}

func TestE2EProxiesGetLiveBackends(t *testing.T) {
	slow(t)
	p := upWithProxies(t)
	all := append(slices.Clone(three), "n4")
	p.routeTo(all...)
	p.updateUnderRequests()
	p.routeTo(all...)

	t.Log("the worker's daemon dies: the last task of a service stays in use, and the other one returns")
	p.succeeds(p.Stop("n4", true))
	p.awaitNode("n4", "down")
	p.routeTo(three...)
	p.sh(lab.Outside, fmt.Sprintf("swarmnet probe get http://192.0.2.1:%d/bytes/1", traefikPort))
	p.startDaemon("n4")
	p.routeTo(all...)

	t.Log("the worker loses power")
	p.succeeds(p.Kill("n4"))
	p.routeTo(three...)

	t.Log("the leader loses power")
	leader := p.awaitLeaderOtherThan("", "n1")
	p.succeeds(p.Kill(leader))
	p.managers = slices.DeleteFunc(p.managers, func(node string) bool { return node == leader })
	p.routeTo(p.managers...)
}
