package sandbox

import (
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// There keeps the files of the settings open, and must not go on reading those of another namespace.
func TestKernelThereSeesSilentChanges(t *testing.T) {
	b := newBench(t)
	want := func(when string, intact bool) {
		t.Helper()
		for range 2 {
			if there, is := b.There("a"); !there || is != intact {
				t.Fatalf("%s: there is %t and intact %t", when, there, is)
			}
		}
	}
	b.ensure(Spec{Name: "a"})
	want("at first", true)
	err := netns.Do(b.Path("a"), func() error {
		return os.WriteFile("/proc/sys/net/ipv6/conf/all/accept_ra", []byte("1"), 0)
	})
	if err != nil {
		t.Fatal(err)
	}
	want("after a change", false)
	b.ensure(Spec{Name: "a"})
	want("after the repair", true)

	old, err := netns.Open(b.Path("a"))
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	if err := netns.Delete(b.cfg.NetnsDir, prefix+"a"); err != nil {
		t.Fatal(err)
	}
	if _, err := netns.Create(b.cfg.NetnsDir, prefix+"a"); err != nil {
		t.Fatal(err)
	}
	want("with another namespace under its name", false)
}
