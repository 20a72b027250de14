package e2e

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// dataStack has a database, each kind of mount with data, and a reader of two services' volumes.
const dataStack = `version: "3.8"
x-base: &base
  image: ` + postgresImage + `
  dns: 127.0.0.9
  deploy: {restart_policy: {delay: 100ms}, update_config: {monitor: 1ms, failure_action: continue}}
x-idle: &idle {<<: *base, command: sleep 1d, stop_signal: KILL, user: "0"}
services:
  db: {<<: *base, volumes: ["db:/data"], stop_signal: SIGINT}
  vpn: *idle # compose
  files:
    <<: *idle
    volumes: ["files:/data"]
    network_mode: service:vpn # compose
    dns: [] # compose
  backup: {<<: *idle, volumes: ["db:/db:ro", "files:/data:ro"]}
  anonymous: {<<: *idle, volumes: ["/data"]} # compose
  bind: {<<: *idle, volumes: ["/run/folder:/data"]} # compose
volumes: {db: {}, files: {}}`

// lastWrites is the model of TestContainersReadTheLastWrite. It knows only what users wrote, and what commands said.
type lastWrites struct {
	cluster
	rnd    *rand.Rand
	psql   string
	round  int
	last   map[string]int // by service; it has none if a command has said that the data is left
	backup string
}

var (
	dataServices = []string{"s_db", "s_files", "s_anonymous", "s_bind", "d_db", "d_files"}
	deployData   = map[string]string{
		"s": "swarmnet stack deploy --detach --compose --resolve-image never -c /run/s.yml s",
		"d": dockerAPI + "docker stack deploy --resolve-image never -c /run/d.yml d",
	}
	saysDataIsLeft = regexp.MustCompile(`(?:data of volume|per-node volumes of) ([sd]_[a-z]+)\S* (?:stays?|on) `)
	advisedFix     = regexp.MustCompile("`(swarmnet (?:volume|service release) [^`]*)`")
)

func (m *lastWrites) oneOf(all ...string) string { return all[m.rnd.IntN(len(all))] }

// run runs commands on the manager, and takes note of their output. They may be refused.
func (m *lastWrites) run(commands string) {
	out := m.sh("n1", "exec 2>&1; { "+commands+"; } || echo refused")
	m.t.Logf("%s\n%s", strings.TrimPrefix(commands, dockerAPI), out)
	for _, said := range saysDataIsLeft.FindAllStringSubmatch(out, -1) {
		delete(m.last, said[1])
	}
}

// settle follows the advice of waiting slots until each service has one task that runs.
func (m *lastWrites) settle() {
	labtest.Eventually(m.t, "all services to run", func() error {
		tasks := m.sh("n1", "swarmnet service ps --no-trunc --format "+
			"'{{.DesiredState}} {{.CurrentState}} {{.Name}} {{.Error}}' $(swarmnet service ls -q)")
		running := 0
		for line := range strings.Lines(tasks) {
			desired, state, _ := strings.Cut(line, " ")
			fixes := advisedFix.FindAllStringSubmatch(line, -1)
			switch {
			case desired == "Running" && strings.HasPrefix(state, "Running"):
				running++
				continue
			case desired == "Shutdown" && !strings.HasPrefix(state, "Running"):
				continue
			case strings.Contains(line, "returns it there"): // this promises the data
				m.sh("n1", fixes[0][1])
			case fixes != nil:
				m.run(fixes[m.rnd.IntN(len(fixes))][1])
			}
			return fmt.Errorf("a task is %s", line)
		}
		if running != len(dataServices)+len(deployData)+1 { // with the backups, and s_vpn
			return fmt.Errorf("the tasks are\n%s", tasks)
		}
		return nil
	})
}

// in runs a command in the task of a service as soon as that is possible, and returns the number that it prints.
func (m *lastWrites) in(service, command string) (number int) {
	labtest.Eventually(m.t, service+" to answer", func() error {
		out := m.sh("n1", "swarmnet exec "+service+".1 "+command+" 2>&1 || true")
		if _, err := fmt.Sscan(out, &number); err != nil {
			return fmt.Errorf("it says %q", out)
		}
		return nil
	})
	return number
}

// check reads all data, and writes the next number.
func (m *lastWrites) check() {
	const readFile = "sh -c 'cat /data/f 2>/dev/null || echo 0'"
	m.settle()
	m.round++
	for _, service := range dataServices {
		read := readFile
		write := fmt.Sprintf("sh -c 'echo %d >/data/f && cat /data/f'", m.round)
		if strings.HasSuffix(service, "_db") {
			read = m.psql + "'select coalesce(max(n), 0) from commits'"
			write = m.psql + fmt.Sprintf("'insert into commits values (%d) returning n'", m.round)
		}
		want, expected := m.last[service]
		if got := m.in(service, read); expected && got != want {
			m.t.Fatalf("%s reads %d after %d\n%s", service, got, want, m.must("n1", "volume", "ls", "--cluster"))
		}
		m.last[service] = m.in(service, write)
	}
	for stack := range deployData {
		if got := m.in(stack+"_backup", readFile); got != m.round {
			m.t.Fatalf("the backup of stack %s reads %d after %d", stack, got, m.round)
		}
	}
}

// command runs a random command, or causes an outage.
func (m *lastWrites) command() {
	service := m.oneOf(dataServices...)
	volume := m.oneOf("s_db", "s_files", "d_db", "d_files")
	node := m.oneOf("n2", "n3")
	client := m.oneOf("swarmnet", dockerAPI+"docker")
	stack := service[:1]
	switch m.rnd.IntN(12) {
	case 0:
		m.run(client + " stack rm " + stack)
		m.awaitScript(script{node: "n1", text: "swarmnet stack rm " + stack + " || true; " + deployData[stack]})
	case 1:
		m.run(client + " service rm " + service + "; " + deployData[stack])
	case 2:
		m.run(client + " service update -d --force " + service)
	case 3:
		m.run(client + " service scale -d " + service + "=" + m.oneOf("0", "2"))
		m.prune()
		m.run(client + " service scale -d " + service + "=1")
	case 4:
		m.run("swarmnet volume move " + volume + " " + node)
	case 5:
		m.run("swarmnet service release --stop --node " + node + " " + service + ".1")
	case 6:
		m.run(client + " node update --availability drain " + node)
		m.check()
		m.run(client + " node update --availability active " + node)
	case 7:
		m.prune()
	case 8:
		m.run("swarmnet --node " + node + " run --rm -u 0 --dns 127.0.0.9 -v " + volume + ":/data --pull never " +
			"--image " + postgresImage + " -- touch /data/stray")
	case 9:
		m.run("swarmnet cluster restore --force " + m.backup)
		m.awaitNode("n2", "ready")
		m.awaitNode("n3", "ready")
	case 10:
		m.t.Log(node, "leaves and joins")
		m.rejoin(node)
		m.awaitNode(node, "ready")
		m.check()
		m.backup = m.backUp() // an older one lacks the new node
	default:
		// A power cut would empty /run with the folder.
		lasting := slices.DeleteFunc(slices.Clone(outages), func(o outage) bool { return o == powerCut })
		o := lasting[m.rnd.IntN(len(lasting))]
		m.t.Log(o, "of", node)
		end := m.suffer(node, o)
		m.awaitNode(node, "disconnected", "down")
		end()
		m.awaitNode(node, "ready")
	}
}

func (m *lastWrites) prune() {
	m.run("swarmnet --node n2 volume prune -af; swarmnet --node n3 volume prune -af")
}

// TestContainersReadTheLastWrite shows with two stacks, both APIs and PostgreSQL that a read returns the last
// acknowledged write, unless a command has said otherwise.
func TestContainersReadTheLastWrite(t *testing.T) {
	slowContainers(t)
	needContainers(t, "docker")
	dir, files := postgresFiles(t)
	seed, duration := chaosOptions(t, 4*time.Minute)
	start := strings.Replace(postgresStart, "initdb", "rm -rf $PGDATA; initdb", 1) // a stop may interrupt it
	m := lastWrites{
		cluster: withWorkers(t, 2, programImage(t, postgresImage, start, append(files, dir+"/bin/psql")...)),
		rnd:     rand.New(rand.NewPCG(seed, 53)), last: map[string]int{},
		psql: dir + "/bin/psql -XqAt -h 127.0.0.1 -U web postgres -c ",
	}
	m.sh("n1", "cat >/run/s.yml <<'END'\n"+dataStack+"\nEND\ngrep -v compose /run/s.yml >/run/d.yml")
	m.sh("n1", deployData["s"]+"; "+deployData["d"])
	m.check()
	m.backup = m.backUp()
	for end := time.Now().Add(duration); time.Now().Before(end); m.check() {
		m.command()
	}
	t.Logf("%d rounds", m.round)
}
