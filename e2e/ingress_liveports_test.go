package e2e

import (
	"bufio"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/version"
)

// portChange is a row of the table. Its servers are heldPeers on n2, so n1 knows them only for their ports. Each row has
// ports of its own, and scripts get the first as $P and the next as $Q.
type portChange struct {
	encrypts bool
	setUp    string
	// before has the name of the peer that answers on $P and on $Q, or "" for a closed port.
	before [2]string
	steps  []portStep
}

type portStep struct {
	script string
	after  [2]string
	// stops is the peer whose tasks the step stops. Only its streams may end.
	stops string
}

// portScripts has the functions of the rows' scripts. `ports FLAG PORT` names a port for TCP and UDP, and the port 100
// above it as a private one. Each has a target of its own, because IPVS leaves ports with a common target to nftables.
const portScripts = `
ports() { for p in tcp udp; do echo $1 $2:80/$p $1 published=$(($2 + 100)),target=81,protocol=$p,ip=192.0.2.1; done; }
serve() {
	name=$1; shift
	swarmnet service create -q --name $name$P --constraint node.hostname==n2 --health-tcp 82 --health-interval 200ms "$@" \
		-- $PEER $name 80
}
update() { name=$1; shift; swarmnet service update -q "$@" $name$P; }
`

var portChanges = map[string]portChange{
	"handover": {
		setUp: `for n in a b; do swarmnet network create -d overlay $n$P; done
			serve blue --network a$P --replicas 2 $(ports -p $P) & serve green --network b$P; wait $!`,
		before: [2]string{"blue"},
		steps: []portStep{
			{script: "update green $(ports --publish-take $P)", after: [2]string{"green"}},
			{script: "update blue $(ports --publish-take $P)", after: [2]string{"blue"}},
			{script: "update green $(ports --publish-take $P); swarmnet service rm blue$P", after: [2]string{"green"}, stops: "blue"},
		},
	},
	"handover to an encrypted network": { // no traffic has used the tunnel before
		encrypts: true,
		setUp: `swarmnet network create -d overlay a$P; swarmnet network create -d overlay --encrypted b$P
			serve blue --network a$P $(ports -p $P) & serve green --network b$P; wait $!`,
		before: [2]string{"blue"},
		steps: []portStep{
			{script: "update green $(ports --publish-take $P)", after: [2]string{"green"}},
			{script: "update blue $(ports --publish-take $P)", after: [2]string{"blue"}},
		},
	},
	"handover on ingress": { // blue has no port left, and its tasks must stay on the ingress network
		setUp:  "serve blue $(ports -p $P) & serve green -p 82; wait $!",
		before: [2]string{"blue"},
		steps: []portStep{
			{script: "update green $(ports --publish-take $P)", after: [2]string{"green"}},
			{script: "update blue $(ports --publish-take $P)", after: [2]string{"blue"}},
		},
	},
	"last port": {
		setUp:  "swarmnet network create -d overlay a$P; serve web --network a$P $(ports -p $P)",
		before: [2]string{"web"},
		steps: []portStep{
			{script: "update web $(ports --publish-rm $P)"},
			{script: "update web $(ports --publish-add $P)", after: [2]string{"web"}},
		},
	},
	"last port on ingress": {
		setUp:  "serve web $(ports -p $P)",
		before: [2]string{"web"},
		steps:  []portStep{{script: "update web --update-monitor 1ms $(ports --publish-rm $P)", stops: "web"}},
	},
	"new number": {
		setUp:  "swarmnet network create -d overlay a$P; serve web --network a$P $(ports -p $P)",
		before: [2]string{"web"},
		steps: []portStep{
			{script: "update web $(ports --publish-rm $P) $(ports --publish-add $Q)", after: [2]string{"", "web"}},
			{script: "update web $(ports --publish-rm $Q) $(ports --publish-add $P)", after: [2]string{"web"}},
		},
	},
}

// The virtual machine runs some rows over IPVS.
func TestE2ELivePorts(t *testing.T) {
	long(t)
	t.Parallel()
	changePorts(managerWithWorkers(t, 1), portScripts, portChanges)
}

// stackScripts has the function `deploy NAME=PORT…`. A service without a port has NAME= alone.
const stackScripts = `
deploy() {
	echo services: >$DIR/$P.yml
	for arg; do
		name=${arg%=*} port=${arg#*=} list=
		for p in ${port:+tcp udp}; do
			list="$list $port:80/$p, {published: $((port + 100)), target: 81, protocol: $p, mode: ingress, host_ip: 192.0.2.1},"
		done
		cat >>$DIR/$P.yml <<END
  $name:
    image: localhost/app
    dns: 192.0.2.254
    command: [/peer, ` + peerArg + `, $DIR, $name, "80"]
    volumes: ["$TEST:/peer:ro", "$DIR:$DIR:ro"]
    stop_signal: SIGKILL
    x-swarmnet: {health-tcp: 82}
    healthcheck: {interval: 200ms}
    ports: [$list]
END
	done
	swarmnet stack deploy --prune -c $DIR/$P.yml s$P
}
`

var stackPortChanges = map[string]portChange{
	"handover": {
		setUp: "deploy blue=$P", before: [2]string{"blue"},
		steps: []portStep{
			{script: "deploy blue= green=$P", after: [2]string{"green"}},
			{script: "deploy blue=$P green=", after: [2]string{"blue"}},
		},
	},
	"rename": {
		setUp: "deploy blue=$P", before: [2]string{"blue"},
		steps: []portStep{
			{script: "deploy green=$P", after: [2]string{"green"}, stops: "blue"},
			{script: "deploy blue=$P", after: [2]string{"blue"}, stops: "green"},
		},
	},
	"swap": {
		setUp: "deploy blue=$P green=$Q", before: [2]string{"blue", "green"},
		steps: []portStep{
			{script: "deploy blue=$Q green=$P", after: [2]string{"green", "blue"}},
			{script: "deploy blue=$P green=$Q", after: [2]string{"blue", "green"}},
		},
	},
}

func TestContainersLivePortsOfStacks(t *testing.T) {
	longContainers(t)
	needContainers(t)
	t.Parallel()
	changePorts(withWorkers(t, 1, appArchive(t)), stackScripts, stackPortChanges)
}

// changePorts runs the rows of a table on one cluster.
func changePorts(c cluster, functions string, rows map[string]portChange) {
	l := newLiveLab(c)
	for _, name := range []string{"blue", "green", "web"} {
		l.peer(name) // so that it exits at its stop signal
	}
	l.addClient("inside", "n1", "--dns 192.0.2.254")
	variables := fmt.Sprintf(`DIR=%s TEST=%s; PEER="$TEST %s $DIR"`+"\n", l.dir, l.program, peerArg)
	port := 8000
	for name, row := range rows {
		first := port
		port += 2
		c.t.Run(name, func(t *testing.T) {
			if row.encrypts {
				needEncryption(t)
			}
			t.Parallel()
			prelude := fmt.Sprintf("%sP=%d Q=%d%s", variables, first, first+1, functions)
			clients := &portClients{liveLab: l, first: first}
			clients.t = t
			clients.follow(row, prelude)
		})
	}
}

// portClients are the clients of one row.
type portClients struct {
	liveLab
	first   int // $P
	streams []*portStream
}

// portWay is a way to a port. index is 0 for $P, and 1 for $Q.
type portWay struct {
	liveWay
	index int
}

func (w portWay) String() string { return w.from + " to " + w.to }

func (p *portClients) ways() (ways []portWay) {
	for i := range 2 {
		at := func(node string, offset int) string { return fmt.Sprint(lab.Addr(node), ":", p.first+i+offset) }
		for _, way := range []liveWay{
			{lab.Outside, at("n1", 0)}, {lab.Outside, at("n2", 0)}, {lab.Outside, at("n1", 100)}, {"inside", at("n1", 0)},
		} {
			ways = append(ways, portWay{way, i})
		}
	}
	return ways
}

func (p *portClients) follow(row portChange, prelude string) {
	p.sh("n1", prelude+row.setUp)
	owners := row.before
	for _, step := range row.steps {
		var loads []*portLoad
		for _, way := range p.ways() {
			if owner := owners[way.index]; owner != "" {
				p.streams = append(p.streams, p.openStream(way, owner))
				loads = append(loads, p.startLoad(way, step.after[way.index] != ""))
			}
		}
		p.sh("n1", prelude+step.script)
		owners = step.after
		for _, way := range p.ways() { // the command has waited for all nodes
			if peer, err := p.request(way); peer != owners[way.index] {
				p.t.Errorf("after %s: %s leads to %q: %v", step.script, way, peer, err)
			}
		}
		for _, load := range loads {
			load.finish(p.t, owners[load.way.index])
		}
		p.checkStreams(step.stops)
	}
}

// peerOf returns the name in the id of a heldPeer.
func peerOf(id string) string {
	name, _, _ := strings.Cut(id, ".")
	return name
}

// request returns the peer that answers a new connection.
func (p *portClients) request(way portWay) (peer string, err error) {
	conn, err := p.connect(way.liveWay, "tcp")
	if err != nil {
		return "", err
	}
	defer conn.Close()
	id, err := conn.ask(rand.Text())
	return peerOf(id), err
}

// portStream is a connection from which the client only reads.
type portStream struct {
	way   portWay
	peer  string
	lines atomic.Int64
	ended atomic.Bool
}

func (p *portClients) openStream(way portWay, peer string) *portStream {
	conn := p.open(way.liveWay, "tcp")
	_, err := fmt.Fprintln(conn, streamRequest)
	p.succeeds(err)
	p.succeeds(conn.readStream()) // the server has the request, so the client sends nothing more
	p.succeeds(conn.SetReadDeadline(time.Time{}))
	s := &portStream{way: way, peer: peer}
	go func() {
		defer s.ended.Store(true)
		for lines := bufio.NewScanner(conn.lines); lines.Scan(); {
			s.lines.Add(1)
		}
	}()
	return s
}

// checkStreams checks that the streams of a stopped peer end, and that all others continue.
func (p *portClients) checkStreams(stopped string) {
	var open []*portStream
	for _, s := range p.streams {
		const more = 3 // one line may have been on its way
		wanted := s.lines.Load() + more
		labtest.Eventually(p.t, fmt.Sprintf("the stream of %s from %s", s.peer, s.way), func() error {
			if s.ended.Load() || s.peer != stopped && s.lines.Load() >= wanted {
				return nil
			}
			return errors.New("it hangs")
		})
		switch {
		case !s.ended.Load():
			open = append(open, s)
		case s.peer != stopped:
			p.t.Errorf("the stream of %s from %s has ended", s.peer, s.way)
		}
	}
	p.streams = open
}

// portLoad sends requests over new connections, and datagrams in one flow.
type portLoad struct {
	way       portWay
	staysOpen bool
	stop      context.CancelFunc
	running   sync.WaitGroup

	failures      []error
	flow          heldConn
	lostDatagrams int
}

func (p *portClients) startLoad(way portWay, staysOpen bool) *portLoad {
	ctx, stop := context.WithCancel(p.t.Context())
	l := &portLoad{way: way, staysOpen: staysOpen, stop: stop, flow: p.open(way.liveWay, "udp")}
	repeat := func(send func()) {
		l.running.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				send()
			}
		})
	}
	repeat(func() {
		if _, err := p.request(way); err != nil {
			l.failures = append(l.failures, fmt.Errorf("at %s: %w", time.Now().Format("15:04:05.000"), err))
		}
	})
	repeat(func() {
		if _, err := l.askFlow(); err != nil {
			l.lostDatagrams++
		}
	})
	return l
}

// askFlow is heldConn.ask with less patience if the port closes, because a host limits its ICMP errors.
func (l *portLoad) askFlow() (id string, err error) {
	if !l.staysOpen {
		impatience := time.AfterFunc(200*time.Millisecond, func() { _ = l.flow.SetReadDeadline(time.Now()) })
		defer impatience.Stop()
	}
	return l.flow.ask(rand.Text())
}

// finish checks that nothing has failed on a port that stays open, and that the flow has followed the port.
func (l *portLoad) finish(t *testing.T, owner string) {
	l.stop()
	l.running.Wait()
	if l.staysOpen && len(l.failures) > 0 {
		t.Errorf("%s: %d requests have failed: %v", l.way, len(l.failures), l.failures[0])
	}
	// A flow that moves loses the answer that is on its way. IPVS may also drop the next datagram.
	if l.staysOpen && l.lostDatagrams > 2 {
		t.Errorf("%s: %d datagrams got no answer", l.way, l.lostDatagrams)
	}
	if id, err := l.askFlow(); peerOf(id) != owner {
		t.Errorf("%s: the flow leads to %q, not to %q: %v", l.way, id, owner, err)
	}
}

// TestE2EHandoverWaitsForEveryNode also shows the refusals of the command.
func TestE2EHandoverWaitsForEveryNode(t *testing.T) {
	t.Parallel()
	c := managerWithWorkers(t, 1)
	c.sh("n1", `swarmnet network create -d overlay app
		serve() { swarmnet service create -q --constraint node.hostname==n1 "$@" -- swarmnet whoami; }
		serve --name blue --network app -p 8080:80; serve --name green --network app; serve --name apart`)
	take := []string{"service", "update", "--publish-take", "8080:80"}
	c.refused("n1", 1, []string{"cannot reach the tasks of service apart"}, append(take, "apart")...)
	c.refused("n1", 2, []string{"cannot be combined with --replicas"}, append(take, "--replicas", "2", "green")...)

	c.stopDaemon("n2")
	output := c.logged("swarmnet " + strings.Join(take, " ") + " green")
	c.awaitOutput("n1", output, "waiting for these nodes to move the ports: n2")
	c.lacks("n1", output, "status")
	c.startDaemon("n2")
	c.awaitOutput("n1", output, "status 0")
	if reply := c.ask(1, web("n2"))[0]; !strings.HasPrefix(reply.Answer.Task, "green.") {
		t.Errorf("n2 leads to %+v", reply)
	}

	// The ports are retired until the last task that served them has ended.
	const retired = "swarmnet service inspect --format '{{len .Retired}}' blue"
	c.sh("n1", retired, "1")
	c.must("n1", "service", "scale", "blue=0")
	c.awaitOutput("n1", retired, "^0$")
}

// A worker of the latest release follows a port that an upgraded manager hands over.
func TestE2EHandoverBesideTheRelease(t *testing.T) {
	long(t)
	t.Parallel()
	c := upAs(t, releasedProgram(t, "SWARMNET_RELEASE"))
	c.do("network create -d overlay app")
	c.do("service create --name blue --network app -p 8080:80 -- swarmnet whoami")
	c.do("service create --name green --network app -- swarmnet whoami")
	take := []string{"service", "update", "--publish-take", "8080:80", "green"}
	c.upgrade("n1")
	c.awaitOutput("n1", "swarmnet cluster info --format '{{.FeatureLevel}}'", fmt.Sprint(version.FeatureLevel))
	c.mustSoon("n1", take...)
	if reply := c.ask(1, web("n2"))[0]; !strings.HasPrefix(reply.Answer.Task, "green.") {
		t.Errorf("n2 leads to %+v", reply)
	}
}
