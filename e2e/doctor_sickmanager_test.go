package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/client"
	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// sickness is a fault of a manager that still accepts connections.
type sickness struct {
	name     string
	ofLeader bool
	begin    func(c cluster, sick, leader string)
	// hasSocket is set if the manager's daemon keeps running, so that it can end the streams on its socket.
	hasSocket bool
}

func cutFromTheOthers(c cluster, sick, _ string) {
	for _, other := range three {
		if other != sick {
			c.succeeds(c.CutPair(sick, other))
		}
	}
}

func freezeDaemon(c cluster, sick, _ string) {
	nodes, err := c.Nodes()
	c.succeeds(err)
	pid := nodes[slices.Index(three, sick)].Daemon.PID
	c.sh(sick, fmt.Sprint("kill -STOP ", pid))
}

func hangDisk(c cluster, sick, _ string) { c.hangDisk(sick) }

// fillDisk includes a restart, because a manager only notices a full disk when it begins a segment of its log.
func fillDisk(c cluster, sick, _ string) {
	c.stopDaemon(sick)
	c.bash(sick, "d="+filepath.Join(c.Dir(), sick, "data", "manager")+`; cp -a $d $d.copy
		mount -t tmpfs -o size=96m,mode=700 tmpfs $d; cp -a $d.copy/. $d; rm -r $d.copy; ! cat /dev/zero >$d/filler`)
	c.startDaemon(sick)
}

func TestE2ESickManagerCostsNoCall(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "strace", "curl")
	for _, s := range []sickness{
		{"cut-off follower", false, cutFromTheOthers, true},
		{"cut-off leader", true, cutFromTheOthers, true},
		{"left behind", false, func(c cluster, sick, leader string) { c.succeeds(c.CutPair(sick, leader)) }, true},
		{"frozen follower", false, freezeDaemon, false},
		{"frozen leader", true, freezeDaemon, false},
		{"hung disk of a follower", false, hangDisk, true},
		{"hung disk of the leader", true, hangDisk, true},
		{"full disk", false, fillDisk, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			s.meetsEachClient(up(t))
		})
	}
}

func (s sickness) meetsEachClient(c cluster) {
	t := c.t
	leader := c.awaitLeaderOtherThan("", "n1")
	others := slices.DeleteFunc(slices.Clone(three), func(n string) bool { return n == leader })
	sick, healthy := others[0], others[1]
	if s.ofLeader {
		sick = leader
	}
	c.must(healthy, "service", "create", "--name", "web", "--constraint", "node.hostname=="+healthy,
		"--update-monitor", "1ms", "--", "sleep", "1d")
	inExamples := c.inExampleDir()
	certs := filepath.Join(strings.TrimSpace(strings.TrimPrefix(inExamples, "cd ")), "admin")

	// The streams begin at the manager that will be sick, because it is the only one that they can reach.
	var all atomic.Bool
	var hosts, addrs []string
	for _, n := range append([]string{sick}, slices.DeleteFunc(slices.Clone(three), func(n string) bool { return n == sick })...) {
		addrs = append(addrs, c.Addr(n).String()+":4747")
		hosts = append(hosts, c.onLoopback(addrs[len(addrs)-1], func() bool { return n == sick || all.Load() }))
	}
	program, err := client.Dial(t.Context(), client.Config{Host: strings.Join(hosts, ","), CertPath: certs})
	c.succeeds(err)
	defer program.Close()
	var backends atomic.Int64
	go program.WatchBackends(t.Context(), "web", func(list []client.Backend) error { //nolint:errcheck // the count tells
		backends.Store(int64(len(list)))
		return nil
	})
	cliEvents := &background{}
	follow := exec.CommandContext(t.Context(), binary, "--host", strings.Join(hosts, ","), "--cert-path", certs, "events", "--since", "1")
	follow.Stdout, follow.Stderr = cliEvents, cliEvents
	c.succeeds(follow.Start())
	t.Cleanup(func() { _ = follow.Wait() })
	python := inExamples + pythonWithModules(t) + fmt.Sprintf(` -uc 'from example import *
cluster = connect("%s", "%s")
`, strings.Join(addrs, ","), c.clusterID())
	pythonEvents := c.startCommand(lab.Outside, "bash", "-euc", python+"for e in follow(cluster, 1): print(e.name)'")
	const docker = "curl -sSN --unix-socket /run/swarmnet/docker.sock http://d/"
	dockerEvents := c.startCommand(healthy, "sh", "-c", docker+"events?since=1")
	sickDockerEvents := c.startCommand(sick, "sh", "-c", docker+"events?since=1 2>&1; echo has ended")
	for _, stream := range []*background{cliEvents, pythonEvents, dockerEvents, sickDockerEvents} {
		stream.prints(t, "web")
	}
	awaitBackends := func(want int64) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprint(want, " backends"), func() error {
			if got := backends.Load(); got != want {
				return fmt.Errorf("there are %d", got)
			}
			return nil
		})
	}
	awaitBackends(1)
	all.Store(true)

	s.begin(c, sick, leader)
	remote := "export SWARMNET_HOST=" + strings.Join(addrs, ",") + " SWARMNET_CERT_PATH=" + certs + "; exec 2>&1\n"
	c.bash(lab.Outside, remote+"swarmnet service scale -d web=0")
	changed := time.Now()
	awaitBackends(0)
	t.Log("the change reaches WatchBackends after", time.Since(changed).Round(time.Millisecond))

	for i := range 3 {
		name := fmt.Sprint("net", i)
		out := c.bash(lab.Outside, remote+"swarmnet network create -d overlay "+name+"; swarmnet network ls", name)
		if strings.Contains(out, "quorum") {
			t.Errorf("the command line shows the sick manager's state:\n%s", out)
		}
	}
	var names []string
	for token := ""; token != "" || names == nil; {
		page, err := program.ListNetworks(t.Context(), &pb.ListNetworksRequest{PageSize: 1, PageToken: token})
		c.succeeds(err)
		names, token = append(names, page.GetNetworks()[0].GetSpec().GetName()), page.GetNextPageToken()
		_, err = program.CreateNetwork(t.Context(), &pb.CreateNetworkRequest{Spec: &pb.NetworkSpec{Name: fmt.Sprint("go", len(names))}})
		c.succeeds(err)
	}
	if slices.Sort(names); !slices.Equal(names, []string{"ingress", "net0", "net1", "net2"}) {
		t.Errorf("the pages have %v", names)
	}
	_, err = program.RemoveNetwork(t.Context(), &pb.ObjectRef{Ref: "net0"})
	c.succeeds(err)
	c.bash(lab.Outside, python+`cluster().RemoveNetwork(pb.ObjectRef(ref="net1"))'`)
	c.sh(healthy, docker+`networks/create -H Content-Type:application/json -d '{"Name":"last","Driver":"overlay"}'`, `"Id"`)

	for _, stream := range []*background{cliEvents, pythonEvents, dockerEvents} {
		stream.prints(t, "last")
	}
	if s.hasSocket {
		sickDockerEvents.prints(t, "has ended")
	}
	if got := strings.Count(cliEvents.text(), "network create net"); got != 3 {
		t.Errorf("the command line shows %d of 3 creations:\n%s", got, cliEvents.text())
	}
}

// onLoopback returns an address on loopback that leads to one in the lab. Connections wait until isOpen.
func (c cluster) onLoopback(addr string, isOpen func() bool) string {
	outside := c.openNetworkOf(lab.Outside)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	c.succeeds(err)
	c.t.Cleanup(func() { l.Close() })
	carry := func(from net.Conn) {
		defer from.Close()
		for !isOpen() && c.t.Context().Err() == nil {
			time.Sleep(10 * time.Millisecond)
		}
		var to net.Conn
		err := outside.Do(func() (err error) {
			to, err = net.Dial("tcp", addr)
			return err
		})
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(to, from); to.Close() }()
		_, _ = io.Copy(from, to)
	}
	go func() {
		for from, err := l.Accept(); err == nil; from, err = l.Accept() {
			go carry(from)
		}
	}()
	return l.Addr().String()
}

func TestE2ELeaderIsDemotedBesideAFullDisk(t *testing.T) {
	long(t)
	t.Parallel()
	c := cluster{labtest.Up(t, lab.Config{Binary: binary, Managers: 4}), t}
	leader := c.awaitLeaderOtherThan("", "n1")
	followers := strings.Fields(c.sh("n1", "swarmnet node ls --format '{{.Hostname}}' | grep -vx "+leader))
	fillDisk(c, followers[0], leader)
	c.must(followers[1], "network", "create", "-d", "overlay", "before")
	c.must(followers[1], "node", "demote", leader)
	if next := c.awaitLeaderOtherThan(leader, followers[1]); next == followers[0] {
		t.Errorf("%s leads with a full disk", next)
	}
	c.must(followers[1], "network", "create", "-d", "overlay", "after")
}

func TestE2ESilentConnectionsDoNotHoldUpAStop(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "python3")
	t.Parallel()
	c := hosts(t, 1, "--metrics-addr", "127.0.0.1:9323", "--docker-api-addr", "127.0.0.1:2376")
	c.must("n1", "cluster", "init")
	silent := c.startCommand("n1", "python3", "-uc", `import glob, socket, time
open = [socket.create_connection(("127.0.0.1", port)) for port in (4747, 2376, 9323)]
for path in glob.glob("/run/swarmnet/*.sock"):
    open.append(socket.socket(socket.AF_UNIX))
    open[-1].connect(path)
print("connected")
time.sleep(3600)`)
	silent.prints(t, "connected")
	began := time.Now()
	nodes, err := c.Nodes()
	c.succeeds(err)
	// By default, gRPC waits two minutes.
	c.sh("n1", fmt.Sprintf("kill %d; timeout 60 tail -f --pid %[1]d /dev/null", nodes[0].Daemon.PID))
	t.Log("the daemon stops after", time.Since(began).Round(100*time.Millisecond))
}

func TestE2EWatchNamesTheCertificateOfAnotherCluster(t *testing.T) {
	long(t)
	t.Parallel()
	c := hosts(t, 2)
	certs := t.TempDir() + "/admin"
	c.must("n1", "cluster", "init")
	c.sh("n2", "swarmnet cluster init; swarmnet cluster admin-cert -o "+certs)
	host := c.onLoopback(c.Addr("n1").String()+":4747", func() bool { return true })
	for _, hosts := range []string{host, host + "," + host} {
		program, err := client.Dial(t.Context(), client.Config{Host: hosts, CertPath: certs})
		c.succeeds(err)
		defer program.Close()
		ctx, cancel := context.WithTimeout(t.Context(), labtest.Patience(time.Minute))
		defer cancel()
		_, waitErr := program.Wait(ctx, "web")
		for _, err := range []error{
			waitErr, program.WatchBackends(ctx, "web", nil), program.Watch(ctx, &pb.EventsRequest{Since: 1}, nil),
		} {
			if !strings.Contains(fmt.Sprint(err), "certificate") {
				t.Errorf("with %s: %v", hosts, err)
			}
		}
	}
}
