package kernel

import (
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/overlay"
)

// The limits belong to the whole machine, so this test uses a table instead of the kernel. The host has no IPv6.
func TestNeighbourLimitsAreOnlyRaised(t *testing.T) {
	const dir = "net/ipv4/neigh/default/"
	host := map[string]string{dir + "gc_thresh2": "512", dir + "gc_thresh3": "1000000"}
	got := LowNeighbourLimits(func(key string) (string, error) {
		if v, ok := host[key]; ok {
			return v, nil
		}
		return "", fs.ErrNotExist
	})
	if want := [][2]string{{dir + "gc_thresh2", "32768"}}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

const conntrackMax, conntrackBuckets = "net/netfilter/nf_conntrack_max", "net/netfilter/nf_conntrack_buckets"

func TestConntrackLimitsAreOnlyRaised(t *testing.T) {
	for _, c := range []struct {
		limit, buckets string
		want           [][2]string
	}{
		{"8192", "8192", [][2]string{{conntrackBuckets, "131072"}, {conntrackMax, "131072"}}},
		{"8192", "262144", [][2]string{{conntrackMax, "131072"}}},
		{"262144", "65536", nil},
		{"0", "8192", nil},
		{"", "", nil},
	} {
		host := map[string]string{conntrackMax: c.limit, conntrackBuckets: c.buckets}
		got := lowConntrackLimits(func(key string) (string, error) { return host[key], nil })
		if !slices.Equal(got, c.want) {
			t.Errorf("with %v: got %q, want %q", host, got, c.want)
		}
	}
}

// A full table drops a connection, which is counted. The next daemon makes room, and a reset restores the limits.
func TestKernelConntrackLimitOfTheMachine(t *testing.T) {
	if os.Getenv("SWARMNET_OWN_MACHINE") == "" {
		t.Skip("it changes limits of the whole machine, and so needs a virtual one")
	}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	start := func(cfg Config) {
		cfg.NetnsDir = t.TempDir()
		f := New(cfg)
		_, err := f.Reconcile(t.Context(), overlay.Desired{})
		must(err)
		t.Cleanup(func() { must(f.Remove(t.Context())) })
	}
	busy := kerneltest.NewNamespace(t)
	start(Config{HostNS: busy.Path}) // its rules turn conntrack on
	machine, err := nl.Open("")
	must(err)
	t.Cleanup(func() { machine.Close() })
	limits := func() (out [][2]string) {
		for _, key := range []string{conntrackBuckets, conntrackMax} {
			value, err := machine.GetSysctl(key)
			must(err)
			out = append(out, [2]string{key, value})
		}
		return out
	}
	const room = 20
	usual, low := limits(), [][2]string{{conntrackBuckets, "1024"}, {conntrackMax, strconv.Itoa(room)}}
	t.Cleanup(func() { must(machine.Sysctls(usual)) })
	must(machine.Sysctls(low))

	var ln net.Listener
	busy.Do(func() (err error) { ln, err = net.Listen("tcp4", "127.0.0.1:0"); return err })
	defer ln.Close()
	connect := func() error {
		return netns.Do(busy.Path, func() error {
			conn, err := net.DialTimeout("tcp4", ln.Addr().String(), time.Second)
			if err == nil {
				t.Cleanup(func() { conn.Close() })
			}
			return err
		})
	}
	drops := func() (d nl.FlowDrops) {
		busy.With(func(c *nl.Conn) (err error) { d, err = c.FlowDrops(); return err })
		return d
	}
	for range room {
		must(connect())
	}
	if d := drops(); d.Dropped != 0 {
		t.Errorf("with room for all connections, the counters are %+v", d)
	}
	if err := connect(); err == nil || drops().ForLackOfRoom() == 0 {
		t.Errorf("with a full table, a connection gets %v, and the counters are %+v", err, drops())
	}

	record := filepath.Join(t.TempDir(), "sysctls")
	start(Config{SysctlRecord: record})
	must(connect())
	if got := limits(); got[0][1] != "131072" || got[1][1] != "131072" {
		t.Errorf("the daemon has set %q", got)
	}
	changes, err := nl.RecordedSysctls(record)
	must(err)
	for _, s := range slices.Backward(changes) {
		_, err := machine.UndoSysctl(s)
		must(err)
	}
	if got := limits(); !slices.Equal(got, low) {
		t.Errorf("after a reset, the limits are %q", got)
	}
}
