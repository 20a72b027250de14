package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/manual"
)

// move is two hosts with Docker's Swarm, on which a test follows docs/start/from-swarm.md.
type move struct {
	engineLab
	blocks []manual.Block
	ran    map[int]bool // by the line of the block
	// Swarm's routing mesh and virtual IPs need IPVS.
	hasIPVS bool
}

// inSwarm gives docker the files in swarm/.
const inSwarm = `docker() { (cd swarm && exec env docker "$@"); }
`

// block returns the one block of the page that contains a text.
func (m move) block(piece string) string {
	m.t.Helper()
	found := slices.DeleteFunc(slices.Clone(m.blocks), func(b manual.Block) bool {
		return !strings.Contains(b.Text, piece)
	})
	if len(found) != 1 {
		m.t.Fatalf("%d blocks of the page contain %q", len(found), piece)
	}
	m.ran[found[0].Line] = true
	return found[0].Text
}

func (m move) follow(piece string, nodes ...string) {
	m.t.Helper()
	for _, node := range nodes {
		m.do(node, inSwarm+m.block(piece))
	}
}

// file writes a stack file on n1. Without IPVS, Swarm's copy has no virtual IPs, and its ports are in host mode.
func (m move) file(name, text string) {
	text = strings.Replace(text, "alpine/socat", "localhost/socat:1", 1)
	m.write("n1", name, text)
	if !m.hasIPVS {
		text = strings.ReplaceAll(text, "    deploy:\n", "    deploy:\n      endpoint_mode: dnsrr\n")
		text = regexp.MustCompile(`"(\d+):(\d+)"`).ReplaceAllString(text, "{published: $1, target: $2, mode: host}")
	}
	m.write("n1", "swarm/"+name, text)
}

// swarmPort returns the flag's value that publishes a port of a service in Swarm.
func (m move) swarmPort(published int) string {
	if m.hasIPVS {
		return fmt.Sprintf("%d:80", published)
	}
	return fmt.Sprintf("mode=host,published=%d,target=80", published)
}

func upWithSwarm(t *testing.T) move {
	t.Helper()
	needContainers(t, latestDockerd, "docker", "nft", "/usr/bin/socat", "traefik")
	traefik, _ := exec.LookPath("traefik")
	t.Parallel()
	blocks, _, err := manual.Read("../docs/start/from-swarm.md")
	_, noIPVS := os.Stat("/proc/net/ip_vs")
	m := move{engineLab{hosts(t, 2)}, blocks, map[int]bool{}, noIPVS == nil}
	m.ok(err)
	image := func(name, program string, wrapper ...string) string {
		return programImageWith(t, map[string]any{"Entrypoint": append(wrapper, program)}, name, "", program)
	}
	startLate := []string{"sh", "-c", `sleep 8; exec "$0" "$@"`} // as on a busy host
	images := []string{whoamiArchive(t), image("localhost/socat:1", "/usr/bin/socat", startLate...),
		image("localhost/traefik:1", traefik)}
	for _, node := range []string{"n1", "n2"} {
		m.useLatestEngines(node)
		m.ok(m.StartContainerd(t.Context(), node))
		m.startDockerWith(node, "") // Swarm refuses live-restore
		m.do(node, "mkdir swarm; for i in "+strings.Join(images, " ")+"; do docker load -i $i; done")
	}
	token := m.do("n1", "docker swarm init --advertise-addr 192.0.2.1 >&2; docker swarm join-token -q worker")
	m.do("n2", "docker swarm join --advertise-addr 192.0.2.2 192.0.2.1 --token "+token)
	for _, name := range []string{"proxy.yml", "shop.yml", "db.yml"} {
		text, err := os.ReadFile(filepath.Join("testdata/fromswarm", name))
		m.ok(err)
		m.file(name, string(text))
	}
	for _, name := range []string{"shop-moving.yml", "shop-relay.yml", "db-moving.yml", "proxy-moving.yml"} {
		m.file(name, m.block("# "+name))
	}
	m.do("n1", inSwarm+`docker network create -d overlay proxy
		printf 'hush' | docker secret create password -; printf 'a=1' | docker config create settings -
		for s in proxy shop db; do docker stack deploy -c $s.yml $s; done`)
	m.until("n1", "docker service ls --format '{{.Name}} {{.Replicas}}'",
		"proxy_traefik 1/1", "shop_web 2/2", "db_main 1/1")
	return m
}

// answeredBy waits until the answers at port 80 come from exactly these clusters.
func (m move) answeredBy(swarm, swarmnet bool) {
	m.t.Helper()
	labtest.Eventually(m.t, fmt.Sprintf("answers of Swarm: %t, of swarmnet: %t", swarm, swarmnet), func() error {
		ours := map[bool]bool{}
		for _, r := range m.ask(20, "http://192.0.2.1") {
			if r.Err != "" {
				return fmt.Errorf("%+v", r)
			}
			ours[r.Answer.Service != ""] = true
		}
		if ours[false] != swarm || ours[true] != swarmnet {
			return fmt.Errorf("answers of swarmnet: %v", ours)
		}
		return nil
	})
}

func (m move) formCluster() {
	m.until("n1", "swarmnet doctor || true", "Docker is in a Swarm", "port 7946 is taken")
	m.fails("n1", "swarmnet cluster init", "--gossip-port 7947")
	for _, node := range []string{"n1", "n2"} {
		m.write(node, "daemon.yaml", m.block("gossip-port"))
		m.ok(m.Stop(node, false))
		m.ok(m.Start(m.t.Context(), node, "--config", filepath.Join(m.dir(node), "daemon.yaml")))
		m.do(node, "for i in whoami traefik; do docker save localhost/$i:1 | swarmnet load; done")
	}
	m.follow("cluster init", "n1")
	token := m.do("n1", "swarmnet cluster join-token -q worker")
	m.do("n2", "swarmnet cluster join 192.0.2.1 --token "+token)
	m.ok(m.WaitContainerd(m.t.Context(), "n1", "n2"))
	m.until("n1", "swarmnet doctor")
	m.until("n2", "swarmnet doctor")
}

const inOldProxy = "docker exec $(docker ps -qf name=proxy_traefik) busybox "

// clientInSwarm returns the beginning of the address from which Swarm's proxy sees the clients.
func (m move) clientInSwarm() string {
	if m.hasIPVS {
		return "10.0.0.2:" // the routing mesh of n1
	}
	return "192.0.2.254:"
}

func (m move) moveProxy() {
	m.follow("-c proxy-moving.yml", "n1")
	for _, node := range []string{"n1", "n2"} {
		m.until(lab.Outside, "swarmnet probe get http://"+lab.Addr(node).String()+":8080", "shop_web")
	}
	m.follow("nft -f", "n1", "n2")
	m.until(lab.Outside, "swarmnet probe get http://192.0.2.2", "shop_web") // Swarm has no proxy there
	m.until("n1", inOldProxy+"netstat -tn >open; absent '"+m.clientInSwarm()+".*ESTABLISHED' open")
	m.follow("docker stack rm proxy", "n1")
	for _, node := range []string{"n1", "n2"} {
		m.until(node, "nft list set inet swarmnet_ingress published4", "tcp . 80,")
	}
	m.follow("nft delete", "n1", "n2")
}

func TestContainersMovingFromSwarm(t *testing.T) {
	slowContainers(t)
	m := upWithSwarm(t)
	const inOldDB = "docker exec $(docker ps -qf name=db_main) "
	m.answeredBy(true, false)
	m.do("n1", inOldDB+"sh -c 'echo rows >/data/table; chown 7 /data/table'")
	// This stands for the two minutes that the page waits before it removes the old proxy.
	m.do("n1", "echo 1 >/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_time_wait")
	f := m.floodAll(80, "n1")
	m.follow("stack config", "n1")
	f.during("the cluster is formed", m.formCluster)
	f.during("shop moves", func() {
		m.follow("secret create", "n1")
		m.follow("--dry-run", "n1")
		m.do("n1", "swarmnet exec $(swarmnet ps -q -f name=shop_web | head -n 1) cat /run/secrets/password /settings",
			"husha=1")
	})
	f.during("shop calls a service in Swarm", func() {
		m.do("n1", `docker service update --publish-add `+m.swarmPort(8082)+` db_main
			swarmnet service update --host-add db:host-gateway shop_web`)
		m.until("n1", "swarmnet exec $(swarmnet ps -q -f name=shop_web | head -n 1) wget -qO- http://db:8082/json", `"client"`)
	})
	f.during("the relay starts", func() {
		m.follow("docker stack deploy -c shop-relay.yml", "n1")
		m.until("n1", "docker service ls -f name=shop-relay", "2/2")
		m.answeredBy(true, true)
	})
	f.during("the old shop ends", func() {
		m.follow("traefik.enable=false", "n1")
		m.answeredBy(false, true)
		m.follow("docker stack rm shop\n", "n1")
		m.until("n1", "docker ps >all; absent ' shop_web' all; "+inOldDB+"wget -qO- http://shop_web/json",
			`"shop_web"`)
	})
	f.during("db moves", func() {
		m.follow("cp -a", "n1")
		m.follow("-c db-moving.yml", "n1")
		m.do("n1", "swarmnet exec $(swarmnet ps -q -f name=db_main) -- sh -c 'stat -c %u /data/table; cat /data/table'",
			"7\nrows")
	})
	f.during("the proxy moves", m.moveProxy)
	f.during("the proxy moves back", func() {
		m.follow("nft -f", "n1")
		m.follow("-c proxy-moving.yml", "n1")
		m.do("n1", inSwarm+"docker stack deploy -c proxy.yml proxy")
		m.until("n1", inOldProxy+"wget -qO- http://127.0.0.1/json", "shop_web")
		m.follow("nft delete", "n1")
		m.until("n1", inOldProxy+"netstat -tn | grep "+m.clientInSwarm())
	})
	f.during("the proxy moves again", m.moveProxy)
	f.during("the temporary ports go", func() { m.follow("docker stack rm shop-relay", "n1") })
	f.during("Swarm and Docker end", func() {
		m.follow("swarm leave", "n2", "n1")
		m.stopDocker("n2")
		m.stopDocker("n1")
	})
	f.reach(f.tallies(), 2000) // at the rate of the flood, a request that hangs has then had its timeout
	if all := f.tallies(); all.Kept.Failed+all.New.Failed > 0 {
		t.Errorf("requests have failed: %+v\n%s", all, m.do("n1", `swarmnet events --since 3m --until 0s | grep shop_web
			swarmnet service logs --raw proxy_traefik | awk 'NR <= 20 || NR % 100 == 0'`))
	}
	m.block("ufw ") // TestE2EFirewallRecipes runs it
	for _, b := range m.blocks {
		if !m.ran[b.Line] {
			t.Errorf("the block at line %d of the page has not run", b.Line)
		}
	}
}
