package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

const (
	// certExpiry is the shortest life of certificates. A node that sleeps so long wakes up with one that has run out.
	certExpiry        = time.Minute
	defaultCertExpiry = 90 * 24 * time.Hour
)

// TestE2EMembers takes random steps that change who is in the cluster: managers are promoted and demoted, nodes are
// removed and return, are replaced, get new addresses, change their version and lose their power, alone or together.
// All managers but one are lost, or all of them, and a backup is restored. Meanwhile one node sleeps until its
// certificate has run out. Now and then all is mended. Then the cluster is still one, every member is back without a
// command, and has what was acknowledged.
func TestE2EMembers(t *testing.T) {
	slow(t)
	walkMembers(t, nil)
}

func walkMembers(t *testing.T, clocks *clocks) {
	seed, duration := chaosOptions(t, 0)
	m := newMembers(t, seed, clocks)
	for end := time.Now().Add(duration); m.steps == 0 || time.Now().Before(end); {
		m.sleep()
		events := m.events()
		m.rand.Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
		for i, happen := range events {
			m.steps++
			m.create()
			happen()
			if i%3 == 2 {
				m.quiet()
			}
		}
		m.wake()
		m.quiet()
	}
	t.Logf("%d steps, %d acknowledged services", m.steps, len(m.acked))
}

// members is the random walk and its model.
type members struct {
	cluster
	rand    *rand.Rand
	began   time.Time
	log     []string
	steps   int
	id      string            // of the cluster
	manager map[string]bool   // by member
	addr    map[string]string // by node: its address
	asleep  string            // the node that has no power until its certificate has run out
	since   time.Time
	acked   []string
	clocks  *clocks // nil if all nodes have the machine's clock
}

func newMembers(t *testing.T, seed uint64, clocks *clocks) *members {
	program, expiry := binary, certExpiry
	if clocks != nil {
		program, expiry = clocks.binary, defaultCertExpiry
	}
	m := &members{
		cluster: cluster{labtest.Up(t, lab.Config{Binary: program, Managers: 5, NoCluster: true}), t},
		rand:    rand.New(rand.NewPCG(seed, 11)), began: time.Now(), clocks: clocks,
		manager: map[string]bool{}, addr: map[string]string{},
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("SEED=%d; the steps:\n%s", seed, strings.Join(m.log, "\n"))
		}
	})
	for i := range 5 {
		n := fmt.Sprint("n", i+1)
		m.start(n, true)
		if i == 0 {
			m.must(n, "cluster", "init", "--cert-expiry", expiry.String())
			m.manager[n] = true
			continue
		}
		m.join(n, i < 3)
	}
	m.id = strings.TrimSpace(m.must("n1", "cluster", "info", "--format", "{{.Cluster}}"))
	m.quiet()
	return m
}

// events returns each kind of step.
func (m *members) events() []func() {
	all := []func(){
		func() { m.setRole(m.pick(m.workers()), true) },
		func() { m.setRole(m.spare(), false) },
		func() { m.remove(m.pick(m.workers()), false) },
		func() { m.remove(m.spare(), false) },
		func() { m.remove(m.spare(), true) },
		func() { m.readdress(m.pick(m.awake(true, true))) },
		func() { m.readdress(m.some(min(2, len(m.awake(true, false))-1), m.awake(true, false))...) },
		func() { m.restart(m.some(2, m.awake(true, false))) },
		func() { m.powerOff(m.some(2, m.awake(true, false))) },
		func() { m.powerOff(m.awake(true, true)) },
		m.forget,
		m.loseOthers,
		m.loseAll,
	}
	if m.clocks != nil {
		all = append(all, func() { m.blackout(defaultCertExpiry) }, func() { m.blackout(10 * defaultCertExpiry) })
	}
	return all
}

func (m *members) say(format string, args ...any) {
	m.log = append(m.log, fmt.Sprintf("%7.2fs ", time.Since(m.began).Seconds())+fmt.Sprintf(format, args...))
}

// awake are the members that have power; managers, workers or both.
func (m *members) awake(managers, workers bool) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.manager)), func(n string) bool {
		return n == m.asleep || m.manager[n] && !managers || !m.manager[n] && !workers
	})
}

func (m *members) pick(list []string) string { return list[m.rand.IntN(len(list))] }

// some returns random elements of a list, or all if there are fewer.
func (m *members) some(count int, list []string) []string {
	m.rand.Shuffle(len(list), func(i, j int) { list[i], list[j] = list[j], list[i] })
	return list[:min(count, len(list))]
}

// workers returns the workers that have power. If there is none, it demotes a manager.
func (m *members) workers() []string {
	m.t.Helper()
	if len(m.awake(false, true)) == 0 {
		m.setRole(m.pick(m.awake(true, false)), false)
	}
	return m.awake(false, true)
}

// spare returns a manager that has power and that the others can do without. Three managers that have power must
// remain, because two of them may fail together later. If there are too few, it promotes workers.
func (m *members) spare() string {
	m.t.Helper()
	for len(m.awake(true, false)) < 4 {
		m.setRole(m.pick(m.awake(false, true)), true)
	}
	m.quiet() // a manager without a vote yet does not count for the others
	return m.pick(m.awake(true, false))
}

// control runs a command on managers that are awake until one has taken it.
func (m *members) control(except string, args ...string) string {
	m.t.Helper()
	nodes := slices.DeleteFunc(m.awake(true, false), func(n string) bool { return n == except })
	first, tries, out := m.rand.IntN(len(nodes)), 0, ""
	m.say("%s", strings.Join(args, " "))
	labtest.Eventually(m.t, "a manager to take "+strings.Join(args, " "), func() (err error) {
		node := nodes[(first+tries)%len(nodes)]
		tries++
		out, err = m.Swarmnet(m.t.Context(), node, args...)
		if err != nil && tries > 1 && (args[1] == "create" && strings.Contains(err.Error(), "exists") || args[1] == "rm" && strings.Contains(err.Error(), "no node")) {
			return nil // it was taken the first time
		}
		return err
	})
	return strings.TrimSpace(out)
}

func (m *members) create() {
	m.t.Helper()
	name := fmt.Sprint("service-", len(m.acked)+1)
	m.control("", "service", "create", "-d", "--name", name, "--replicas", "0", "--", "true")
	m.acked = append(m.acked, name)
}

func (m *members) setRole(node string, manager bool) {
	m.t.Helper()
	verb := "demote"
	if manager {
		verb = "promote"
	}
	m.control(node, "node", verb, node)
	m.manager[node] = manager
}

// leaveGroup makes a manager a worker, and waits until the others vote without it.
func (m *members) leaveGroup(node string) {
	m.t.Helper()
	m.setRole(node, false)
	labtest.Eventually(m.t, node+" to have no vote", func() error {
		status, err := m.Swarmnet(m.t.Context(), m.pick(m.awake(true, false)), "node", "inspect", node, "--format", "{{with .ManagerStatus}}{{.}}{{end}}")
		if err == nil && strings.TrimSpace(status) != "" {
			err = fmt.Errorf("it is %s", status)
		}
		return err
	})
}

// remove removes a node, which returns; or another one takes its place, with its name and address and without its data.
func (m *members) remove(node string, replace bool) {
	m.t.Helper()
	if m.manager[node] {
		m.leaveGroup(node)
	}
	if replace {
		m.lose(node)
	}
	m.control(node, "node", "rm", "--force", node)
	if replace {
		m.start(node, true)
	} else {
		labtest.Eventually(m.t, node+" to hear of its removal", func() error {
			if info := m.must(node, "cluster", "info", "--format", "{{.State}}"); strings.TrimSpace(info) != "inactive" {
				return fmt.Errorf("it is %s", info)
			}
			return nil
		})
	}
	m.join(node, m.rand.IntN(2) == 0)
}

// lose takes a node's power and its data.
func (m *members) lose(node string) {
	m.t.Helper()
	m.say("kill %s and lose its data", node)
	m.do(m.Kill(node))
	m.do(os.RemoveAll(filepath.Join(m.Dir(), node, "data")))
}

func (m *members) join(node string, manager bool) {
	m.t.Helper()
	role := "worker"
	if manager {
		role = "manager"
	}
	token := m.control(node, "cluster", "join-token", "-q", role)
	via := m.addr[m.pick(slices.DeleteFunc(m.awake(true, false), func(n string) bool { return n == node }))]
	m.say("%s joins as a %s through %s", node, role, via)
	m.must(node, "cluster", "join", "--token", token, via+":4747")
	m.manager[node] = manager
}

// forget demotes the manager that sleeps, and may promote it again. It learns of neither before it wakes up.
func (m *members) forget() {
	m.t.Helper()
	if m.manager[m.asleep] {
		m.leaveGroup(m.asleep)
	}
	if m.rand.IntN(3) > 0 {
		m.setRole(m.asleep, true)
	}
}

// loseOthers takes the power of all managers but one, which goes on without them. The others return as workers.
func (m *members) loseOthers() {
	m.t.Helper()
	m.quiet() // the one that is left has all that was acknowledged
	left := m.pick(m.awake(true, false))
	others := slices.DeleteFunc(m.awake(true, false), func(n string) bool { return n == left })
	m.say("only %s is left of the managers", left)
	m.all(others, m.Kill)
	m.must(left, "cluster", "init", "--force-new-cluster")
	for n := range m.manager {
		m.manager[n] = n == left
	}
	for _, n := range others {
		m.start(n, true)
	}
	m.promoteAll()
}

// loseAll loses all managers that have power, with their data. A backup is restored on a fresh host, and the others
// join as new nodes.
func (m *members) loseAll() {
	m.t.Helper()
	m.quiet()
	lost := m.awake(true, false)
	m.rand.Shuffle(len(lost), func(i, j int) { lost[i], lost[j] = lost[j], lost[i] })
	first := lost[0]
	file := filepath.Join(m.t.TempDir(), "backup")
	m.control("", "cluster", "backup", file)
	rm := []string{"node", "rm", "--force"}
	stale := lost
	if m.addr[first] == lab.Addr(first).String() { // the leader knows the host by its address, and removes its old node
		stale = lost[1:]
	}
	for _, n := range stale {
		rm = append(rm, m.control("", "node", "inspect", n, "--format", "{{.ID}}"))
	}
	for _, n := range lost {
		m.lose(n)
	}
	for n := range m.manager {
		m.manager[n] = n == first
	}
	m.start(first, true)
	m.say("%s restores the backup", first)
	m.must(first, "cluster", "restore", file)
	if len(stale) > 0 {
		m.control("", rm...)
	}
	for _, n := range m.awake(false, true) {
		if slices.Contains(lost, n) {
			m.start(n, true)
			m.join(n, true)
			continue
		}
		m.stopDaemon(n) // it may know none of the new manager's addresses
		m.start(n, false)
	}
	m.promoteAll()
}

// promoteAll promotes the workers that have power.
func (m *members) promoteAll() {
	m.t.Helper()
	for _, n := range m.awake(false, true) {
		m.setRole(n, true)
	}
}

// readdress gives nodes another address, and their next daemons are told. One manager must keep its address, because
// the daemons of the others go on and know no new one.
func (m *members) readdress(nodes ...string) {
	m.t.Helper()
	for _, node := range nodes {
		m.stopDaemon(node)
		addr := fmt.Sprint("192.0.2.", 100+m.rand.IntN(100))
		for slices.Contains(slices.Collect(maps.Values(m.addr)), addr) {
			addr = fmt.Sprint("192.0.2.", 100+m.rand.IntN(100))
		}
		m.say("%s gets the address %s", node, addr)
		m.cluster.readdress(node, addr)
		m.addr[node] = addr
	}
	for _, node := range nodes {
		m.start(node, false)
	}
}

// flags are the arguments of a node's daemon. The other managers may all have new addresses, so it gets one of them.
func (m *members) flags(node string) []string {
	flags := []string{"--advertise-addr", m.addr[node], "--data-path-addr", m.addr[node]}
	if others := slices.DeleteFunc(m.awake(true, false), func(n string) bool { return n == node }); len(others) > 0 {
		flags = append(flags, "--manager-addr", m.addr[m.pick(others)])
	}
	return flags
}

// start starts a node's daemon. A node that had no power has its first address again.
func (m *members) start(node string, boot bool) {
	m.t.Helper()
	if boot {
		m.addr[node] = lab.Addr(node).String()
	}
	if m.clocks != nil {
		m.setClock(node)
	}
	m.say("start %s at %s", node, m.addr[node])
	m.startDaemon(node, m.flags(node)...)
}

// restart kills daemons at the same time and starts them again.
func (m *members) restart(nodes []string) {
	m.t.Helper()
	m.say("kill the daemons of %v", nodes)
	m.all(nodes, func(n string) error { return m.Stop(n, true) })
	for _, n := range nodes {
		m.start(n, false)
	}
}

// powerOff takes the power of nodes at the same time.
func (m *members) powerOff(nodes []string) {
	m.t.Helper()
	m.say("the power of %v fails", nodes)
	m.all(nodes, m.Kill)
	for _, n := range nodes {
		m.addr[n] = lab.Addr(n).String()
	}
	for _, n := range nodes {
		m.start(n, true)
	}
}

func (m *members) all(nodes []string, do func(string) error) {
	m.t.Helper()
	var g errgroup.Group
	for _, n := range nodes {
		g.Go(func() error { return do(n) })
	}
	m.do(g.Wait())
}

func (m *members) do(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// sleep takes a node's power for long.
func (m *members) sleep() {
	m.t.Helper()
	m.asleep, m.since = m.pick(m.awake(true, true)), time.Now()
	m.say("%s goes to sleep", m.asleep)
	m.do(m.Kill(m.asleep))
	m.addr[m.asleep] = lab.Addr(m.asleep).String()
}

// wake gives the node power again that sleeps, when its certificate has run out.
func (m *members) wake() {
	m.t.Helper()
	if m.clocks == nil { // otherwise it ran out in a blackout
		time.Sleep(time.Until(m.since.Add(certExpiry + time.Second)))
	}
	m.start(m.asleep, true)
	m.asleep = ""
}

// quiet waits until every member that is awake is back, and looks at each of them.
func (m *members) quiet() {
	m.t.Helper()
	nodes := m.awake(true, true)
	managers := m.awake(true, false)
	if err := m.WaitFormed(m.t.Context(), len(nodes), len(managers), labtest.Patience(time.Minute)); err != nil {
		m.t.Fatal(err)
	}
	for _, n := range nodes {
		labtest.Eventually(m.t, n+" to be a member", func() error {
			want := fmt.Sprintf("%s active %t", m.id, m.manager[n])
			got, err := m.Swarmnet(m.t.Context(), n, "cluster", "info", "--format", `{{.Cluster}} {{.State}} {{eq .Role "manager"}}`)
			if err == nil && strings.TrimSpace(got) != want {
				err = fmt.Errorf("it says %s, want %s", strings.TrimSpace(got), want)
			}
			return err
		})
	}
	for _, n := range managers {
		labtest.Eventually(m.t, n+" to have all that was acknowledged", func() error {
			out, err := m.Swarmnet(m.t.Context(), n, "service", "ls", "--format", "{{.Name}}")
			if err != nil {
				return err
			}
			have := strings.Fields(out)
			slices.Sort(have)
			want := slices.Sorted(slices.Values(m.acked))
			if !slices.Equal(have, want) {
				return fmt.Errorf("it has %v, want %v", have, want)
			}
			return nil
		})
	}
	m.say("quiet: managers %v, others %v", managers, m.awake(false, true))
}
