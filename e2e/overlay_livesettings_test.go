package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// Each setting changes in both directions, and the workloads judge: they have it at once, and lose nothing.
func TestE2ENetworkSettingsChangeUnderTraffic(t *testing.T) {
	t.Parallel()
	l := newLiveLab(managerWithWorkers(t, 1))
	l.do("network create -d overlay --attachable --label old=1 app")
	const create = "service create --network app --constraint node.hostname==%s --name %s %s -- %s"
	l.do(create, "n2", "web", bothProtocols("published=8080,target=80"), l.peer("web"))
	l.do(create, "n1", "worker", "", l.peer("worker"))
	l.addClient("box", "n1", "--network app")
	traffic := l.startTraffic(
		liveWay{lab.Outside, fmt.Sprint(l.Addr("n1"), ":8080")}, liveWay{"worker", "tasks.web:81"}, liveWay{"box", "web:82"})
	before := l.do("service ps -q web worker")

	mtuIs := func(mtu string) func() error {
		return func() error {
			if got := l.do("exec box ip link show eth0"); !strings.Contains(got, " mtu "+mtu+" ") {
				return errors.New(got)
			}
			return nil
		}
	}
	attaches := func() error {
		_, err := l.Swarmnet(t.Context(), "n2", "run", "--rm", "--network", "app", "--", "true")
		return err
	}
	labelsAre := func(want string) func() error {
		return func() error {
			if got := l.do("network inspect -f {{.Labels}} app"); got != want {
				return errors.New(got)
			}
			return nil
		}
	}
	answersOverIPv6 := func() error {
		return errors.Join(l.tryOnce(liveWay{"box", "web:80"}, "tcp6"), l.tryOnce(liveWay{"worker", "tasks.web:80"}, "tcp6"),
			l.tryOnce(liveWay{"web", "box:80"}, "udp6"))
	}
	for _, c := range []struct {
		flags string
		holds func() error
	}{
		{"--opt mtu=1300", mtuIs("1300")},
		{"--opt mtu=", mtuIs("1450")},
		{"--attachable=false", func() error {
			if err := attaches(); err == nil || !strings.Contains(err.Error(), "not attachable") {
				return fmt.Errorf("a container is not refused: %v", err)
			}
			return nil
		}},
		{"--attachable", attaches},
		{"--label-add new=2 --label-rm old", labelsAre("map[new:2]")},
		{"--ipv6 --subnet-add fd00:7::/64 --subnet-add auto", answersOverIPv6},
	} {
		if c.holds() == nil {
			t.Fatalf("%s holds before the change", c.flags)
		}
		l.do("network update %s app", c.flags)
		if err := c.holds(); err != nil {
			t.Fatalf("%s has not taken effect: %v", c.flags, err)
		}
		traffic.lostNothing(c.flags)
	}

	was := l.do("network inspect app")
	for flags, reason := range map[string]string{
		"--ipv6=false":                       "cannot lose IPv6",
		"--opt vni=77":                       "cannot change its VNI",
		"--opt multicast":                    "cannot change its multicast",
		"--opt mtu=9000":                     "is more than node",
		"--internal --subnet-rm 10.9.0.0/24": "has no subnet 10.9.0.0/24",
	} {
		_, err := l.Swarmnet(t.Context(), "n1", strings.Fields("network update "+flags+" app")...)
		if err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%s: %v, want a refusal with %q", flags, err, reason)
		}
	}
	if now := l.do("network inspect app"); now != was {
		t.Errorf("refused commands have changed the network from\n%s\nto\n%s", was, now)
	}
	if after := l.do("service ps -q web worker"); after != before {
		t.Errorf("the tasks were\n%s\nand are\n%s", before, after)
	}
	l.agree("n1", "n2")
}

// tryOnce makes one exchange on a way.
func (l liveLab) tryOnce(way liveWay, network string) error {
	conn, err := l.connect(way, network)
	if err == nil {
		conn.Close()
	}
	return err
}

// A deploy closes a network and opens it again. Only the task with a port is replaced, and only outbound connections end.
func TestE2ENetworkBecomesInternalUnderTraffic(t *testing.T) {
	t.Parallel()
	l := newLiveLab(managerWithWorkers(t, 1))
	file := filepath.Join(l.dir, "stack.yml")
	deploy := func(settings string, flags ...string) (string, error) {
		text := "services: {idle: " + idleService + "}\nnetworks: {default: {name: app, attachable: true, " + settings + "}}"
		l.succeeds(os.WriteFile(file, []byte(text), 0o644))
		return l.Swarmnet(t.Context(), "n1", append([]string{"stack", "deploy", "-c", file, "s"}, flags...)...)
	}
	mustDeploy := func(settings string, flags ...string) string {
		t.Helper()
		out, err := deploy(settings, flags...)
		l.succeeds(err)
		return out
	}
	mustDeploy("")
	l.do("service create --network app --name web -p 8080:80 --update-order start-first --update-monitor 1s -- %s", l.peer("web"))
	l.do("service create --network app --name db --constraint node.hostname==n2 -- %s", l.peer("db"))
	l.addClient("box", "n1", "--network app")
	inside := l.startTraffic(liveWay{"box", "db:80"})
	port := liveWay{lab.Outside, fmt.Sprint(l.Addr("n1"), ":8080")}
	l.open(port, "tcp").Close()
	db, web := l.do("service ps -q db"), l.do("service ps -q web")

	out := fmt.Sprint(l.Addr(lab.Outside), ":80")
	ways := []liveWay{{"db", out}, {"box", out}}
	var held []heldConn
	for _, way := range ways {
		held = append(held, l.open(way, "tcp"))
	}
	if plan := mustDeploy("internal: true", "--dry-run"); !strings.Contains(plan, "Internal") {
		t.Errorf("the dry run lacks the change:\n%s", plan)
	}
	requests := l.startRequests(port)
	mustDeploy("internal: true")
	for i, way := range ways {
		if l.tryOnce(way, "tcp") == nil || l.tryOnce(way, "udp") == nil {
			t.Errorf("%s still has a way out", way.from)
		}
		err := held[i].readStream() // it only reads
		if timeout, ok := errors.AsType[net.Error](err); err == nil || err == io.EOF || ok && timeout.Timeout() {
			t.Errorf("the outbound connection of %s is not reset: %v", way.from, err)
		}
	}
	labtest.Eventually(t, "the outside server has no connection left", func() error {
		if left := l.sh(lab.Outside, "ss -Htn state established sport = :80"); strings.TrimSpace(left) != "" {
			return errors.New(left)
		}
		return nil
	})
	requests.lostNothing("closing")
	inside.lostNothing("closing")
	const running = "service ps -q -f desired-state=running "
	if now := l.do(running + "web"); now == web {
		t.Error("the task with a port is not replaced")
	}
	web = l.do(running + "web")

	mustDeploy("internal: false")
	for _, way := range ways {
		l.succeeds(l.tryOnce(way, "tcp"))
	}
	requests.lostNothing("opening")
	inside.lostNothing("opening")
	if now := l.do(running + "web"); now != web || l.do("service ps -q db") != db {
		t.Errorf("tasks were replaced:\n%s", l.do("service ps web db"))
	}

	for _, flags := range [][]string{nil, {"--dry-run"}} {
		if _, err := deploy("driver_opts: {multicast: 'true'}", flags...); err == nil || !strings.Contains(err.Error(), "cannot change its multicast") {
			t.Errorf("a deploy with %v: %v", flags, err)
		}
	}
	l.agree("n1", "n2")
}

// A network that was created internal has given the usual address of the gateway away.
func TestE2EInternalNetworkOpens(t *testing.T) {
	t.Parallel()
	l := newLiveLab(managerWithWorkers(t, 0))
	l.do("network create -d overlay --internal app")
	l.do("service create --network app --name db -- %s", l.peer("db"))
	l.do("service create --network app --name web -p mode=host,published=8080,target=80 -p mode=host,published=8080,target=80,protocol=udp -- %s", l.peer("web"))
	traffic := l.startTraffic(liveWay{lab.Outside, fmt.Sprint(l.Addr("n1"), ":8080")}, liveWay{"web", "db:80"})
	tasks := l.do("service ps -q db web")
	for _, internal := range []bool{false, true} {
		l.do("network update --internal=%t app", internal)
		for _, from := range []string{"db", "web"} {
			if err := l.tryOnce(liveWay{from, fmt.Sprint(l.Addr(lab.Outside), ":80")}, "tcp"); (err != nil) != internal {
				t.Errorf("%s connects to the outside with --internal=%t: %v", from, internal, err)
			}
		}
		traffic.lostNothing(fmt.Sprint("--internal=", internal))
	}
	if now := l.do("service ps -q db web"); now != tasks {
		t.Errorf("tasks were replaced:\n%s", l.do("service ps db web"))
	}
}

// startRequests is startTraffic for a way whose server is replaced, so that no connection can be held.
func (l liveLab) startRequests(way liveWay) *liveTraffic {
	ctx, cancel := context.WithCancel(l.t.Context())
	var wg sync.WaitGroup
	c := &liveClient{name: fmt.Sprint("requests on the way ", way)}
	wg.Go(func() { c.repeat(ctx, 20*time.Millisecond, func(int) error { return l.tryOnce(way, "tcp") }) })
	traffic := &liveTraffic{lab: l, clients: []*liveClient{c}, stop: func() { cancel(); wg.Wait() }}
	l.t.Cleanup(traffic.stop)
	return traffic
}

// A worker of the latest release follows the steps of a change that an upgraded manager takes.
func TestE2ENetworkChangesBesideTheRelease(t *testing.T) {
	long(t)
	t.Parallel()
	needEncryption(t)
	old := releasedProgram(t, "SWARMNET_RELEASE")
	c := upAs(t, old)
	c.do("network create -d overlay app")
	c.sh("n1", old+" service create --name web --network app "+policyOnWorker+" -- swarmnet whoami")
	const settings = "network inspect -f {{.Encrypted}},{{.Internal}},{{.EnableIPv6}} app"
	c.upgrade("n1")
	c.mustSoon("n1", "network", "update", "--encrypted", "--ipv6", "app")
	if got := c.do(settings); got != "true,false,true" {
		t.Errorf("after the change, the settings are %s", got)
	}
}
