package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// clustered is a service of three members with a volume each, and a client on their network.
type clustered struct {
	cluster
	service string
}

// newClustered creates the service with further flags. The members are named SERVICE-1 to SERVICE-3.
func newClustered(t *testing.T, service, script, program, flags string) clustered {
	t.Helper()
	image := "localhost/" + service + ":1"
	c := withWorkers(t, 3, programImage(t, image, witness+script, program))
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "run", "-d", "--name", "client", "--network", "app", "--", "sleep", "1000000")
	c.must("n1", strings.Fields(fmt.Sprintf("service create --name %s --replicas 3 --replicas-max-per-node 1 "+
		"--network app --hostname %[1]s-{{.Task.Slot}} -v %[1]s-{{.Task.Slot}}:/data --restart-delay 1s "+
		"--health-interval 1s --health-start-period 1m %s --pull never --image %s", service, flags, image))...)
	return clustered{c, service}
}

// client runs a script on the members' network.
func (m clustered) client(script string) (string, error) {
	return m.Swarmnet(m.t.Context(), "n1", "exec", "client", "--", "sh", "-ec", script)
}

// says waits until a script succeeds and prints a text.
func (m clustered) says(script, want string) {
	m.t.Helper()
	labtest.Eventually(m.t, script, func() error {
		out, err := m.client(script)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("it prints %q, want %q", out, want)
		}
		return err
	})
}

// slot returns the volume of a member, after the checks of cluster.volume.
func (m clustered) slot(n int) volume {
	m.t.Helper()
	return m.volume(fmt.Sprint(m.service, "-", n))
}

// survive takes the members through an update, a drain and a cut. It calls whole after each, and degraded while the
// third member is away.
func (m clustered) survive(whole, degraded func()) {
	m.t.Helper()
	starts := func(want ...int) {
		m.t.Helper()
		m.awaitRunning(m.service, 3)
		whole()
		if got := []int{m.slot(1).starts, m.slot(2).starts, m.slot(3).starts}; !slices.Equal(got, want) {
			m.t.Fatalf("the members have started %v times, want %v", got, want)
		}
	}
	starts(1, 1, 1)
	m.must("n1", "service", "update", "--env-add", "A=1", m.service)
	starts(2, 2, 2)
	node := m.slot(3).node
	m.drainFor(node, degraded)
	starts(2, 2, 3)
	end := m.suffer(node, linkCut)
	m.awaitNode(node, "down")
	degraded()
	end()
	m.awaitNode(node, "ready")
	starts(2, 2, 3)
}

const etcdStart = `exec etcd --name $(hostname) --data-dir /data/etcd \
	--listen-peer-urls http://0.0.0.0:2380 --initial-advertise-peer-urls http://$(hostname):2380 \
	--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://$(hostname):2379 \
	--initial-cluster etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
`

func TestContainersEtcd(t *testing.T) {
	slowContainers(t)
	needContainers(t, "/usr/bin/etcd", "etcdctl", "flock", "ldd")
	t.Parallel()
	m := newClustered(t, "etcd", etcdStart, "/usr/bin/etcd", "--health-tcp 2379 --update-delay 2s")
	keys := 0
	write := func() {
		t.Helper()
		keys++
		m.says(fmt.Sprintf("etcdctl --endpoints etcd-1:2379 put key%d value", keys), "OK")
	}
	whole := func() {
		t.Helper()
		write()
		for n := 1; n <= 3; n++ {
			get := fmt.Sprintf("etcdctl --endpoints etcd-%d:2379 get --prefix key", n)
			m.says("echo $("+get+" | grep -c value) keys", fmt.Sprint(keys, " keys"))
		}
	}
	m.survive(whole, write)

	// The update must wait for the member that is down, because the others are the quorum.
	node := m.slot(3).node
	end := m.suffer(node, powerCut)
	m.awaitNode(node, "down")
	m.must("n1", "service", "update", "-d", "--env-add", "A=2", "etcd")
	for range 50 {
		write()
	}
	if a, b := m.slot(1).starts, m.slot(2).starts; a != 2 || b != 2 {
		t.Fatalf("healthy members were replaced while another was down: %s", m.must("n1", "service", "ps", "etcd"))
	}
	end()
	m.awaitRunning("etcd", 3)
	whole()
	if a, b := m.slot(1).starts, m.slot(2).starts; a != 3 || b != 3 {
		t.Errorf("the update has not gone on: %s", m.must("n1", "service", "ps", "etcd"))
	}
}

const redisStart = `exec redis-server --dir /data --appendonly yes --appendfsync always --protected-mode no \
	--cluster-enabled yes --cluster-node-timeout 2000
`

// TestContainersRedisCluster replaces all members at once. They only know each other by address.
func TestContainersRedisCluster(t *testing.T) {
	slowContainers(t)
	needContainers(t, "/usr/bin/redis-server", "redis-cli", "flock", "ldd")
	t.Parallel()
	m := newClustered(t, "redis", redisStart, "/usr/bin/redis-server",
		"--keep-addresses --health-tcp 6379 --update-parallelism 0")
	m.says(`redis-cli --cluster-yes --cluster create $(getent hosts redis-1 redis-2 redis-3 | sed 's/ .*/:6379/')`,
		"All 16384 slots covered")
	rounds := 0
	whole := func() {
		t.Helper()
		for n := 1; n <= 3; n++ {
			m.says(fmt.Sprintf("timeout 5 redis-cli -h redis-%d cluster info", n), "cluster_state:ok")
		}
		rounds++
		for _, key := range []string{"a", "b", "c"} { // each member has one of them
			cli := "timeout 5 redis-cli -c -h redis-1 "
			m.says(fmt.Sprintf("%s sadd %s %d; echo $(%[1]s scard %[2]s) rounds", cli, key, rounds),
				fmt.Sprint(rounds, " rounds"))
		}
	}
	m.survive(whole, func() { m.says("timeout 5 redis-cli -h redis-1 cluster info", "cluster_state:fail") })
}
