package procfs

import (
	"os"
	"path/filepath"
	"testing"
)

const (
	earlier = "cpu  100 0 50 1000 10 0 0 0 0 0\ncpu0 1\n"
	later   = "cpu  140 0 60 1100 60 0 0 0 30 0\ncpu0 1\ncpu1 1\n"
	memory  = "MemTotal:  4096 kB\nMemAvailable:  1024 kB\n"
)

func reading(t *testing.T, stat, meminfo string) Load {
	dir := t.TempDir()
	for name, text := range map[string]string{"stat": stat, "meminfo": meminfo} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	r, err := readFrom(dir)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestWaitingAndCachesAreNotUsage(t *testing.T) {
	r := reading(t, later, memory)
	if r.MilliCPUs(reading(t, earlier, memory)) != 500 || r.Memory != 3<<20 || r.MemoryTotal != 4<<20 {
		t.Errorf("%+v", r)
	}
}

func TestUsageStaysWithinTheHost(t *testing.T) {
	r := reading(t, earlier, "MemAvailable: 9 kB\n") // the counters have gone back, and the total is missing
	if r.MilliCPUs(reading(t, later, memory)) != 0 || r.Memory != 0 {
		t.Errorf("%+v", r)
	}
}
