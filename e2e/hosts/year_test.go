package hosts

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// layout is a cluster and its applications.
type layout struct {
	hosts int // with two, the second is a worker
	// production is set if the stacks keep the update settings of docs/operate/production.md, and lack them otherwise.
	production bool
	apps       []application
}

func (l layout) String() string {
	settings := map[bool]string{false: "default", true: "production"}[l.production]
	return fmt.Sprintf("%s settings on %d", settings, l.hosts)
}

// year is a cluster whose applications are in use.
type year struct {
	site
	layout
	machines *nspawn
	registry *registry
	clients  map[string]*clients // by application
	random   *rand.Rand
	releases *int // the last tag of the images that change
	// firmware is the time that a host takes before it boots.
	firmware time.Duration
}

type episode struct {
	name string
	run  func(year)
}

// replacements has an episode for each rule of docs/reference/service-rules.md#replacing-a-task.
var replacements = []episode{
	{"a bad release", year.badRelease}, {"patch day", year.patchDay},
	{"a new DNS server", year.updateDNS}, {"a deploy", year.deploy},
}

// TestRehearsedYear takes real applications through the routine of a year, in random order. It judges what their
// clients see: each acknowledged write is there, each response is whole, and an application is down only while its data
// must be. Afterwards the product's commands must explain the end of every task. Six seeds in a row have all layouts.
func TestRehearsedYear(t *testing.T) {
	if os.Getenv("SWARMNET_YEAR") == "" {
		t.Skip("long: make e2e-hosts SUITE=year runs it")
	}
	for _, seed := range seeds.Take(t, 3) {
		l := layout{hosts: 1 + int(seed%3), production: seed%2 == 0, apps: []application{dns, notes, blog, queue}}
		if l.production {
			l.apps = append(l.apps, https)
		}
		t.Run(fmt.Sprint("seed ", seed, " with ", l), func(t *testing.T) {
			y := newYear(t, l, seed)
			episodes := append(slices.Clone(replacements),
				episode{"unattended reboots", year.rebootAll}, episode{"an upgrade", year.upgradeInTurn},
				episode{"new images of the databases", year.updateStateful}, episode{"a mount hangs", year.hangMount},
				episode{"a task runs out of memory", year.exhaustMemory})
			if l.hosts > 1 {
				episodes = append(episodes, episode{"a disk fills", year.fillDisk})
			}
			y.random.Shuffle(len(episodes), reflect.Swapper(episodes))
			y.live(append(episodes, episode{"every end is explained", year.explain}))
		})
	}
}

// TestRehearsedWeek is the short case of the year.
func TestRehearsedWeek(t *testing.T) {
	if os.Getenv("SWARMNET_YEAR") == "" {
		t.Skip("long: make e2e-hosts SUITE=year runs it")
	}
	t.Parallel()
	newYear(t, layout{hosts: 2, apps: []application{dns, notes}}, 0).live(replacements)
}

// live runs episodes until one fails.
func (y year) live(episodes []episode) {
	var steps []step
	for _, e := range episodes {
		steps = append(steps, step{e.name, func(s site) {
			y := y
			y.site = s
			defer y.judge()
			e.run(y)
			y.settle()
			y.await("n1", "swarmnet doctor -q")
		}})
	}
	y.inTurn(append(steps, step{"the data is complete", func(s site) {
		y.site = s
		y.hasAllWrites()
	}}))
}

func (y year) nodes() []string { return three[:y.hosts] }

func (y year) shuffled() []string {
	nodes := slices.Clone(y.nodes())
	y.random.Shuffle(len(nodes), reflect.Swapper(nodes))
	return nodes
}

// emptyYear returns a LAN with a registry, and no hosts yet.
func emptyYear(t *testing.T, l layout, seed uint64) year {
	n := newNspawn(t)
	return year{
		site: site{n, debs{n, operations(t)[0].Text}, t}, layout: l, machines: n, registry: newRegistry(t, n),
		clients: map[string]*clients{}, random: rand.New(rand.NewPCG(seed, 0)), releases: new(1),
	}
}

// withRealApplications begins a test of the examples that keep data, without the DNS server.
func withRealApplications(t *testing.T) year {
	if os.Getenv("SWARMNET_YEAR") == "" {
		t.Skip("long: make e2e-hosts SUITE=year runs it")
	}
	return emptyYear(t, layout{production: true, apps: []application{notes, blog, queue}}, 0)
}

func newYear(t *testing.T, l layout, seed uint64) year {
	y := emptyYear(t, l, seed)
	for _, node := range y.nodes() {
		y.prepareHost(node)
	}
	for _, app := range l.apps {
		y.writeStack(app)
	}
	y.formCluster()
	y.deployStack("dns")
	for _, node := range y.nodes() { // from now on, only the DNS server knows the registry
		y.must(node, "sed -i /"+registryName+"/d /etc/hosts")
		y.await(node, "getent hosts "+registryName)
	}
	for _, app := range l.apps[1:] {
		y.deployStack(app.name)
		y.clients[app.name] = startClients(t, y.machines, app)
	}
	y.must("n1", `printf 'BACKUP_DIR=/var/backups/swarmnet\nBACKUP_KEEP=1\n' >/etc/swarmnet/backup.env
		systemctl enable --now swarmnet-backup.timer; systemctl start swarmnet-backup`)
	y.settle()
	return y
}

// shimUnit has the commands of examples/dns that let a host reach the DNS server while it runs there.
const shimUnit = `[Unit]
After=test-network.service
Before=network.target
[Service]
Type=oneshot
ExecStart=ip link add shim link eth0 up type macvlan mode bridge
ExecStart=ip address add 192.0.2.4%s/32 dev shim
ExecStart=ip route add 192.0.2.53 dev shim
[Install]
WantedBy=multi-user.target`

// prepareHost boots a machine with a small disk, which trusts the registry.
func (y year) prepareHost(node string) {
	disk := filepath.Join(y.machines.dir, node, "data.img")
	check(y.t, os.MkdirAll(filepath.Dir(disk), 0o755))
	check(y.t, errorOf(output(exec.Command("mkfs.ext4", "-q", "-m", "0", disk, "4G"))))
	check(y.t, y.boot(node))
	y.awaitBoot(node)
	y.must(node, fmt.Sprintf(`mkdir -p /srv/shared /etc/docker/certs.d/%[1]s
		echo '%[2]s' >/etc/docker/certs.d/%[1]s/ca.crt
		echo %[3]s %[1]s >>/etc/hosts; printf 'nameserver %%s\n' 192.0.2.53 %[3]s >/etc/resolv.conf
		echo '%[4]s' >/etc/systemd/system/shim.service; systemctl enable --now shim`,
		registryName, y.registry.cert, router, fmt.Sprintf(shimUnit, node[1:])))
}

// formCluster installs the package. SWARMNET_YEAR_PROGRAM names a program to run instead of its own, such as a release.
func (y year) formCluster() {
	check(y.t, onEach(y.nodes(), y.install))
	if program := os.Getenv("SWARMNET_YEAR_PROGRAM"); program != "" {
		for _, node := range y.nodes() {
			check(y.t, errorOf(output(exec.Command("cp", program, y.machines.path(node, "/root/swarmnet")))))
			y.must(node, `mv /root/swarmnet /usr/bin/swarmnet
				swarmnet daemon --trusted-underlay --help || sed -i /^trusted-underlay/d /etc/swarmnet/daemon.yaml
				systemctl restart swarmnet`)
		}
	}
	y.must("n1", "swarmnet cluster init --advertise-addr eth0; swarmnet cluster update --task-history-limit 100")
	y.bePatient("n1")
	role := map[int]string{2: "worker", 3: "manager"}[y.hosts]
	for _, node := range y.nodes()[1:] {
		y.joinAs(role, node)
	}
	y.awaitNodes()
	y.must("n1", "swarmnet address create --ip "+floatingIP+" front")
}

func (s site) joinAs(role, node string) {
	token := s.must("n1", "swarmnet cluster join-token -q "+role)
	s.must(node, "swarmnet cluster join --advertise-addr "+s.addr(node)+" --token "+token+" "+s.addr("n1"))
}

// awaitNodes waits until all hosts work.
func (y year) awaitNodes() {
	y.t.Helper()
	y.awaitManagers("n1", map[int]int{1: 1, 2: 1, 3: 3}[y.hosts])
	y.await("n1", fmt.Sprint("test $(swarmnet node ls | grep -c Ready) = ", y.hosts))
}

// writeStack copies an example to n1, and pushes its images. Only their registry differs, and perhaps the update
// settings.
func (y year) writeStack(app application) {
	dir := y.machines.path("n1", "/root/"+app.name)
	check(y.t, os.CopyFS(dir, os.DirFS("../../examples/"+app.name)))
	stack, err := os.ReadFile(dir + "/stack.yml")
	check(y.t, err)
	stack = regexp.MustCompile(`image: (\$\{WEB_IMAGE:-)?(localhost/)?`).
		ReplaceAll(stack, []byte("image: ${1}"+registryName+"/"))
	if !y.production {
		stack = regexp.MustCompile(`.*update_config:.*\n`).ReplaceAll(stack, nil)
	}
	check(y.t, os.WriteFile(dir+"/stack.yml", stack, 0o600))
	if app.name == https.name {
		selfSigned(y.t, dir, "shop.example")
	}
	for _, image := range app.images {
		y.registry.push(image)
	}
}

// inStackDir begins a command that reads the file of a stack.
func inStackDir(stack string) string {
	return "cd /root/" + stack + "; DB_PASSWORD=one BROKER_PASSWORD=two LAN=192.0.2 ROUTER=254 "
}

// deployCommand returns the script that deploys a stack.
func deployCommand(stack string) string {
	return inStackDir(stack) + "swarmnet stack deploy -c stack.yml " + stack
}

func (y year) deployStack(stack string, flags ...string) {
	y.t.Helper()
	out := y.must("n1", deployCommand(stack)+" "+strings.Join(flags, " "))
	if strings.Contains(strings.ToLower(out), "warning") && os.Getenv("SWARMNET_YEAR_PROGRAM") == "" {
		y.t.Errorf("the deploy of %s warns:\n%s", stack, out)
	}
}

// settle waits until all services but those with a paused update have converged, and all applications answer.
func (y year) settle() {
	y.t.Helper()
	const unsettled = `for s in $(swarmnet service ls --format '{{.Name}} {{.Converged}}' | sed -n 's/ false//p'); do
		swarmnet service inspect --format '{{.Update.State}}' $s | grep -q paused || { swarmnet service ps $s; exit 1; }
	done`
	y.await("n1", "swarmnet service ls -q >/dev/null\n"+unsettled)
	since := time.Now()
	for _, c := range y.clients {
		c.awaitSuccess(y.t, since)
	}
}

func (y year) judge() {
	y.t.Helper()
	for _, c := range y.clients {
		c.judge(y.t)
	}
	if y.t.Failed() {
		tasks, _ := y.run("n1", "swarmnet events --since 3m --until 0s -f type=task -f type=node | tail -150")
		y.t.Log(tasks)
	}
}

func (y year) hasAllWrites() {
	for _, c := range y.clients {
		if c.lacks == nil {
			continue
		}
		writes := c.acknowledged()
		labtest.Eventually(y.t, c.name+" to have all writes", func() error {
			absent, err := c.lacks(y, c.browser, writes)
			if err == nil && (len(absent) > 0 || len(writes) == 0) {
				err = fmt.Errorf("it lacks %d of %d: %v", len(absent), len(writes), absent[:min(len(absent), 10)])
			}
			return err
		})
		y.t.Logf("%s has all %d writes", c.name, len(writes))
	}
}

// TestRebootOfTheDatabasesHost logs the figures of e2e/bench/RESULTS.md#a-reboot-of-the-databases-host.
func TestRebootOfTheDatabasesHost(t *testing.T) {
	if os.Getenv("SWARMNET_YEAR") == "" {
		t.Skip("long: make e2e-hosts SUITE=year runs it")
	}
	withoutDownloads := notes // a host would rightly wait for them
	withoutDownloads.uses = notes.uses[:1]
	for _, hosts := range []int{1, 3} {
		l := layout{hosts: hosts, production: true, apps: []application{dns, withoutDownloads}}
		t.Run(l.String(), func(t *testing.T) {
			var episodes []episode
			for _, firmware := range []time.Duration{0, 12 * time.Second, 30 * time.Second} {
				episodes = append(episodes, episode{fmt.Sprint("off for ", firmware), func(y year) {
					y.firmware = firmware
					node := y.hostOfDatabase()
					y.gather(node)
					y.reboot(node)
				}})
			}
			newYear(t, l, 0).live(episodes)
		})
	}
}
