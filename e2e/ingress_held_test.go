package e2e

import (
	"bufio"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

// heldWay is a way in to a server on n2.
type heldWay struct {
	// from is a node, the host outside, or the container neighbour on n2.
	from, to string
	kind     heldWayKind
	// calledBack is set if the server can reach a UDP client after a pause, when no NAT remembers the flow. For that,
	// each published port has the number of its target.
	calledBack bool
}

type heldWayKind int

const (
	byHostPort  heldWayKind = iota
	byOwnIP                 // over a shared network
	byBalancing             // the routing mesh or a virtual IP, which avoid a stopping task
)

// hostPortWays returns the ways to the ports of hostPortFlags.
func hostPortWays(port int) []heldWay {
	return []heldWay{
		{lab.Outside, fmt.Sprint("192.0.2.2:", port), byHostPort, true},
		{lab.Outside, fmt.Sprint("192.0.2.2:", port+1), byHostPort, true},
		{"n2", fmt.Sprint("127.0.0.1:", port), byHostPort, false},
		{"neighbour", fmt.Sprint("192.0.2.2:", port), byHostPort, false},
	}
}

// hostPortFlags publishes a port on all addresses of the host, and the next one on one address.
func hostPortFlags(port int) string {
	return bothProtocols(fmt.Sprintf("mode=host,published=%d,target=%[1]d", port),
		fmt.Sprintf("mode=host,published=%d,target=%[1]d,ip=192.0.2.2", port+1))
}

func bothProtocols(ports ...string) (flags string) {
	for _, p := range ports {
		flags += fmt.Sprintf(" -p %s -p %[1]s,protocol=udp", p)
	}
	return flags
}

func overIPv6(port uint16) heldWay {
	return heldWay{lab.Outside, at6(lab.Addr6("n2"), port), byHostPort, true}
}

// heldServer is a workload on n2 that runs a heldPeer with its name.
type heldServer struct {
	name, node, create string // create is a script for that node, with the variables of heldLab.script
	ways               []heldWay
}

const (
	runHeld    = "swarmnet run -d --stop-timeout 3600 $FLAGS "
	createHeld = "swarmnet service create -q --network app --constraint node.hostname==n2 --stop-grace-period 1h $FLAGS "
)

var (
	onBridge = heldServer{"bridged", "n2", runHeld + "--name bridged --network lan" + hostPortFlags(8000) + " -- $PEER bridged 8000",
		append(hostPortWays(8000), overIPv6(8000), heldWay{"neighbour", "bridged:8002", byOwnIP, true})}
	onOverlay = heldServer{"attached", "n2", runHeld + "--name attached --network app" + hostPortFlags(8010) + " -- $PEER attached 8010",
		append(hostPortWays(8010), overIPv6(8010), heldWay{"neighbour", "attached:8012", byOwnIP, true})}
	inHostMode = heldServer{"edge", "n1", createHeld + "--name edge" + hostPortFlags(8020) + " -- $PEER edge 8020",
		append(hostPortWays(8020), overIPv6(8020), heldWay{"neighbour", "tasks.edge:8022", byOwnIP, true})}
	onMesh = heldServer{"mesh", "n1", createHeld + "--name mesh" + bothProtocols("published=8030,target=8030",
		"published=8031,target=8031,ip=100.64.0.0/10") + " -- $PEER mesh 8030", []heldWay{
		{lab.Outside, "192.0.2.1:8030", byBalancing, false},
		{lab.Outside, "192.0.2.2:8030", byBalancing, true},
		{lab.Outside, "100.64.0.1:8031", byBalancing, false},
		{"neighbour", "mesh:8032", byBalancing, false},
	}}

	heldContainers = []heldServer{onBridge, onOverlay}
	heldServices   = []heldServer{inHostMode, onMesh}
	allHeld        = slices.Concat(heldContainers, heldServices)
)

// heldOperation is a row of the table.
type heldOperation struct {
	servers []heldServer
	flags   string // of the servers
	// before runs while the connections are open. Then script begins on node, and gets the servers their stop signal.
	before       func(heldLab)
	node, script string
	// closesHostPorts is set if these refuse new connections, as the manual says.
	closesHostPorts bool
}

const heldHealthCheck = "--health-cmd $DIR/check --health-interval 200ms --health-retries 1"

var heldOperations = map[string]heldOperation{
	"stop":        {servers: heldContainers, node: "n2", script: "swarmnet stop bridged & swarmnet stop attached; wait $!"},
	"restart":     {servers: heldContainers, node: "n2", script: "swarmnet restart bridged & swarmnet restart attached; wait $!"},
	"kill":        {servers: heldContainers, node: "n2", script: "swarmnet kill -s TERM bridged attached"},
	"update":      {servers: heldServices, node: "n1", script: "for s in edge mesh; do swarmnet service update -d --force $s; done"},
	"start-first": {servers: []heldServer{onMesh}, node: "n1", script: "swarmnet service update -d --force --update-order start-first mesh"},
	"scale":       {servers: heldServices, node: "n1", script: "swarmnet service scale -d edge=0 mesh=0"},
	"service rm":  {servers: heldServices, node: "n1", script: "swarmnet service rm edge mesh"},
	"drain":       {servers: heldServices, node: "n1", script: "swarmnet node update --availability drain n2"},
	"drain delay": {servers: []heldServer{inHostMode}, flags: "--drain-delay 100ms", closesHostPorts: true,
		node: "n1", script: "swarmnet service scale -d edge=0"},
	"shutdown": {servers: allHeld, node: "n2", script: "swarmnet daemon shutdown"},
	"shutdown without a manager": {servers: []heldServer{onBridge, onOverlay, inHostMode}, node: "n2", script: "swarmnet daemon shutdown",
		before: func(l heldLab) { l.succeeds(l.Stop("n1", false)) }},
	"unhealthy task": {servers: heldServices, flags: heldHealthCheck, closesHostPorts: true, node: "n2", script: "rm $DIR/healthy"},
	"unhealthy container": {servers: heldContainers, flags: heldHealthCheck, before: func(l heldLab) {
		l.script("n2", "rm $DIR/healthy")
		l.awaitOutput("n2", "swarmnet ps | grep -c unhealthy", "^2$")
	}},
	"container that is never healthy": {servers: []heldServer{{onOverlay.name, "n2", onOverlay.create, hostPortWays(8010)}},
		flags: "--health-cmd false"},
	"network connect": {servers: heldContainers, before: func(l heldLab) {
		l.script("n2", `swarmnet network create other
			for c in bridged attached; do swarmnet network connect other $c; swarmnet network disconnect other $c; done`)
	}},
	"daemon restart": {servers: allHeld, before: func(l heldLab) {
		l.succeeds(l.Stop("n2", false))
		l.checkTCP()
		l.checkUDP(false, false)
		l.succeeds(l.Start(l.t.Context(), "n2"))
	}},
	"VPN restart": {servers: []heldServer{onMesh}, before: func(l heldLab) {
		l.sh("n2", "ip address del 100.64.0.1/24 dev eth0")
		l.awaitDoctor("closed, because this node has no address in 100.64.0.0/10")
		l.checkTCP()
		l.sh("n2", "ip address add 100.64.0.1/24 dev eth0")
		l.awaitDoctor("open only at 100.64.0.1")
	}},
	"silence": {servers: allHeld, before: func(l heldLab) {
		for _, node := range []string{"n1", "n2"} {
			l.script(node, "$TEST "+expireArg)
		}
		l.checkCalls()
	}},
}

// The virtual machine runs some rows over IPVS.
func TestE2EConnectionsOutlast(t *testing.T) {
	long(t)
	t.Parallel()
	for name, op := range heldOperations {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := lab.Config{Binary: binary, Managers: 1, Workers: 1, Underlay: lab.Underlay{IPv6: true}}
			holdThrough(cluster{labtest.Up(t, config), t}, op)
		})
	}
}

// heldProject writes a Compose file for a heldPeer called web. Its version $V changes nothing but the container.
const heldProject = `cat >$DIR/compose.yml <<END
services:
  web:
    image: localhost/app
    dns: 192.0.2.254
    command: [/peer, ` + peerArg + `, $DIR, web, "8000"]
    environment: [V=$V]
    volumes: ["$TEST:/peer", "$DIR:$DIR"]
    stop_signal: SIGTERM
    stop_grace_period: 1h
    ports:
      - {mode: host, published: 8000, target: 8000}
      - {mode: host, published: 8000, target: 8000, protocol: udp}
      - {mode: host, published: 8001, target: 8001, host_ip: 192.0.2.2}
      - {mode: host, published: 8001, target: 8001, host_ip: 192.0.2.2, protocol: udp}
END
`

func TestContainersConnectionsOutlast(t *testing.T) {
	longContainers(t)
	needContainers(t)
	compose := "PATH=" + needCompose(t) + ":$PATH swarmnet compose -f $DIR/compose.yml "
	t.Parallel()
	project := []heldServer{{"web", "n2", "V=1\n" + heldProject + compose + "up -d", hostPortWays(8000)}}
	stack := []heldServer{{"web", "n1", "V=1\n" + heldProject + "swarmnet stack deploy -c $DIR/compose.yml shop", hostPortWays(8000)}}
	archive := appArchive(t)
	for name, op := range map[string]heldOperation{
		"compose up":   {servers: project, node: "n2", script: "V=2\n" + heldProject + compose + "up -d"},
		"compose down": {servers: project, node: "n2", script: compose + "down"},
		"stack rm":     {servers: stack, node: "n1", script: "swarmnet stack rm shop"},
		"pause": {servers: project, before: func(l heldLab) {
			l.script("n2", compose+"pause; $TEST "+expireArg+"; "+compose+"unpause")
			l.checkCalls()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := managerWithWorkers(t, 1)
			c.withImage(archive, "n2") // so the stack's task runs there
			holdThrough(c, op)
		})
	}
}

// heldLab is a cluster with open connections. dir is that of its heldPeers.
type heldLab struct {
	cluster
	dir, variables string
	held           []heldPair
	opened         map[net.Conn]bool // all connections so far
}

// heldPair is a TCP connection and a UDP flow over one way, with the id of their server.
type heldPair struct {
	heldWay
	tcp, udp heldConn
	id       string
}

func (l heldLab) script(node, text string) {
	l.t.Helper()
	l.sh(node, l.variables+text)
}

// holdThrough holds connections to the servers of an operation while it runs.
func holdThrough(c cluster, op heldOperation) {
	l := startHeldClients(c, op.flags)
	for _, s := range op.servers {
		l.script(s.node, s.create)
	}
	for _, s := range op.servers {
		for _, way := range s.ways {
			l.held = append(l.held, l.open(way))
		}
	}
	if op.before != nil {
		op.before(l)
	}
	stops := op.script != ""
	var operation *background
	if stops {
		operation = c.startCommand(op.node, "sh", "-ec", l.variables+op.script)
		for _, s := range op.servers {
			l.awaitFile(s.name + ".signalled")
		}
	}
	c.agree("n2")
	l.checkTCP()
	l.checkUDP(stops, op.closesHostPorts)
	l.checkNewConnections(stops, op.closesHostPorts)
	for _, s := range op.servers {
		l.allowExit(s.name)
	}
	if stops {
		l.checkLastLines()
	}
	// A shutdown also stops the neighbour. If that vanished with open connections, the servers would keep sending.
	for conn := range l.opened {
		conn.Close()
	}
	l.allowExit("neighbour")
	if stops {
		operation.finish(c.t)
	}
}

func (l heldLab) allowExit(peer string) {
	l.t.Helper()
	l.succeeds(os.WriteFile(filepath.Join(l.dir, peer+".exit"), nil, 0o644))
}

// startHeldClients creates the networks, and a heldPeer in each place from which the test connects.
func startHeldClients(c cluster, serverFlags string) heldLab {
	dir, err := os.MkdirTemp("", "held") // the path of a socket must be short
	c.succeeds(err)
	c.t.Cleanup(func() { os.RemoveAll(dir) })
	program, err := os.Executable()
	c.succeeds(err)
	l := heldLab{cluster: c, dir: dir, opened: map[net.Conn]bool{}}
	l.variables = fmt.Sprintf(`DIR=%s TEST=%s; PEER="$TEST %s $DIR" FLAGS="%s"`+"\n", dir, program, peerArg, serverFlags)
	for _, node := range []string{lab.Outside, "n2"} {
		c.startCommand(node, program, peerArg, dir, node, "80")
	}
	// In place of a VPN, which busybox cannot create. The routes also work while the address is gone.
	c.sh(lab.Outside, "ip address add 100.64.0.254/32 dev eth0; ip route add 100.64.0.1 via 192.0.2.2 src 100.64.0.254")
	c.sh("n2", "ip address add 100.64.0.1/24 dev eth0; ip route add 100.64.0.254 via 192.0.2.254")
	l.script("n1", "swarmnet network create -d overlay --attachable --ipv6 app")
	l.script("n2", `echo "test -e $DIR/healthy" >$DIR/check; chmod +x $DIR/check; touch $DIR/healthy
		swarmnet network create --ipv6 lan
		swarmnet run -d --stop-timeout 3600 --network app --network lan -- $PEER neighbour 80`)
	return l
}

// awaitDoctor waits for a finding on n2. Unlike scriptSays, it needs no bash, which the smallest guest lacks.
func (l heldLab) awaitDoctor(finding string) {
	l.t.Helper()
	l.awaitScript(script{node: "n2", text: "swarmnet doctor --local", status: anyStatus, pieces: []string{finding}})
}

func (l heldLab) awaitFile(name string) {
	l.t.Helper()
	labtest.Eventually(l.t, name, func() error {
		_, err := os.Stat(filepath.Join(l.dir, name))
		return err
	})
}

// connect opens a connection, and returns the id of the server that answers on it.
func (l heldLab) connect(from, network, to string) (conn heldConn, id string, err error) {
	socket, err := dialThrough(filepath.Join(l.dir, from), network, to)
	if err != nil {
		return conn, "", err
	}
	l.t.Cleanup(func() { socket.Close() })
	l.opened[socket] = true
	conn = heldConn{socket, bufio.NewReader(socket)}
	id, err = conn.ask(rand.Text())
	return conn, id, err
}

// open waits until a way is open.
func (l heldLab) open(way heldWay) heldPair {
	l.t.Helper()
	p := heldPair{heldWay: way}
	labtest.Eventually(l.t, way.String(), func() (err error) {
		if p.tcp, p.id, err = l.connect(way.from, "tcp", way.to); err == nil {
			p.udp, _, err = l.connect(way.from, "udp", p.tcp.RemoteAddr().String())
		}
		return err
	})
	return p
}

func (w heldWay) String() string { return w.from + " to " + w.to }

// isLeft reports whether a way no longer leads new connections to the server.
func (w heldWay) isLeft(stops, closesHostPorts bool) bool {
	return stops && w.kind == byBalancing || closesHostPorts && w.kind == byHostPort
}

// checkTCP checks that the servers still answer all TCP connections.
func (l heldLab) checkTCP() {
	l.t.Helper()
	for _, p := range l.held {
		if id, err := p.tcp.ask(rand.Text()); id != p.id {
			l.t.Errorf("%s: the TCP connection gets %q: %v", p, id, err)
		}
	}
}

// checkUDP does the same for UDP flows. They have no end to wait for, so they may leave together with new connections.
func (l heldLab) checkUDP(stops, closesHostPorts bool) {
	l.t.Helper()
	for _, p := range l.held {
		if p.isLeft(stops, closesHostPorts) {
			continue
		}
		if id, err := p.udp.ask(rand.Text()); id != p.id {
			l.t.Errorf("%s: the UDP flow gets %q: %v", p, id, err)
		}
	}
}

func (l heldLab) checkNewConnections(stops, closesHostPorts bool) {
	l.t.Helper()
	for _, p := range l.held {
		for _, network := range []string{"tcp", "udp"} {
			_, id, err := l.connect(p.from, network, p.tcp.RemoteAddr().String())
			if reached := id == p.id; reached == p.isLeft(stops, closesHostPorts) {
				l.t.Errorf("%s: a new %s connection reaches the server: %v; %v", p, network, reached, err)
			}
		}
	}
}

// checkCalls checks that the servers reach their UDP clients, whose sockets admit only the port that they connected to.
func (l heldLab) checkCalls() {
	l.t.Helper()
	for _, p := range l.held {
		if !p.calledBack {
			continue
		}
		_, err := p.tcp.ask("call")
		if err == nil {
			_, err = p.udp.await("call")
		}
		if err != nil {
			l.t.Errorf("%s: the server's call does not arrive: %v", p, err)
		}
	}
}

// checkLastLines checks that each TCP connection gets what its server writes just before it exits.
func (l heldLab) checkLastLines() {
	l.t.Helper()
	for _, p := range l.held {
		l.succeeds(p.tcp.SetReadDeadline(time.Now().Add(testwait.Limit)))
		if line, err := p.tcp.lines.ReadString('\n'); line != "bye\n" {
			l.t.Errorf("%s: the last line is %q: %v", p, line, err)
		}
	}
}
