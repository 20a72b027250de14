package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
)

// mtu returns the MTU of the first interface of a sandbox on n1.
func (c cluster) mtu(box string) int {
	c.t.Helper()
	s := c.stack(box)
	i := slices.IndexFunc(s.Interfaces, func(i probe.Interface) bool { return i.Name == "eth0" })
	if i < 0 {
		c.t.Fatalf("%s has no eth0: %+v", box, s)
	}
	return s.Interfaces[i].MTU
}

// TestE2EBlackHole makes the path to a node drop packets larger than 1,300 bytes without any notice. Downloads over
// the overlay, a VIP and the mesh must continue, new ones must work as before, and doctor must report the fault. When
// the path carries large packets again, the networks must use them again.
func TestE2EBlackHole(t *testing.T) {
	slow(t)
	c := up(t)
	c.must("n1", "network", "create", "-d", "overlay", "--attachable", "app")
	c.must("n1", "service", "create", "--name", "web", "--network", "app", "--constraint", "node.hostname==n3", "-p", "8080:80", "--", "swarmnet", "whoami")
	c.box("box", "--network", "app")
	c.answers(web("n1"))
	const octets = 100 << 20
	urls := map[string]string{
		"overlay": fmt.Sprintf("http://tasks.web/bytes/%d", octets), "VIP": fmt.Sprintf("http://web/bytes/%d", octets), "mesh": web("n1") + fmt.Sprintf("/bytes/%d", octets),
	}
	download := func(way string, pace int) *background {
		fetch := []string{"probe", "fetch", "--octets", fmt.Sprint(octets), "--pace", fmt.Sprint(pace), urls[way]}
		if way == "mesh" {
			return c.start(lab.Outside, fetch...)
		}
		return c.start("n1", append([]string{"exec", "box", "--", "swarmnet"}, fetch...)...)
	}
	whole := func(pace int, meanwhile func()) {
		t.Helper()
		all := map[string]*background{}
		for way := range urls {
			all[way] = download(way, pace)
		}
		meanwhile()
		for way, b := range all {
			if d := decode[probe.Download](t, b.finish(t)); d.Err != "" || d.Octets != octets {
				t.Errorf("by %s: %+v", way, d)
			}
		}
	}
	if got := c.mtu("box"); got != 1450 {
		t.Errorf("at first the MTU is %d, want 1450", got)
	}
	becomes := func(want int) {
		t.Helper()
		labtest.Eventually(t, fmt.Sprintf("an MTU of %d", want), func() error {
			if got := c.mtu("box"); got != want {
				return fmt.Errorf("%d", got)
			}
			return nil
		})
	}
	whole(5<<20, func() {
		time.Sleep(time.Second) // so that the downloads are in progress
		if err := c.Narrow("n3", 1300); err != nil {
			t.Fatal(err)
		}
		becomes(1250)
	})
	whole(0, func() {})
	got, status := c.look("n1", "doctor", "-q")
	if status != 1 || !slices.ContainsFunc(got, func(v verdict) bool {
		return v.Check == "path-mtu" && v.Verdict == "wrong" && strings.HasPrefix(v.Found, "MTU black hole on the path to n3 (192.0.2.3): the route's MTU is 1500, but packets above 1300 bytes are dropped")
	}) {
		t.Errorf("doctor: status %d, %+v", status, got)
	}
	c.refused("n1", 1, []string{"mtu=1400", "1300", "1250"}, "network", "create", "-d", "overlay", "--opt", "mtu=1400", "larger")
	c.must("n1", "network", "create", "-d", "overlay", "--opt", "com.docker.network.driver.mtu=1200", "smaller")
	if err := c.Narrow("n3", lab.DefaultMTU); err != nil {
		t.Fatal(err)
	}
	becomes(1450)
	if got, status := c.look("n1", "doctor", "-q"); status != 0 {
		t.Errorf("doctor, when all is well again: status %d, %+v", status, got)
	}
}
