package hostload

import "testing"

const (
	earlier = "cpu  100 0 50 1000 10 0 0 0 0 0\n"
	later   = "cpu  140 0 60 1100 60 0 0 0 30 0\ncpu0 1\ncpu1 1\nMemTotal:  4096 kB\nMemAvailable:  1024 kB\n"
)

func TestWaitingAndCachesAreNotUsage(t *testing.T) {
	if r := parse(later); r.MilliCPUs(parse(earlier)) != 500 || r.Memory != 3<<20 || r.MemoryTotal != 4<<20 {
		t.Errorf("%+v", r)
	}
}

func FuzzUsageStaysWithinTheHost(f *testing.F) {
	f.Add(earlier, later)
	f.Add(later, "cpu 1\ncpu0\nMemAvailable: 9")
	f.Fuzz(func(t *testing.T, a, b string) {
		if r := parse(b); r.MilliCPUs(parse(a)) > 1000*uint64(r.CPUs) || r.Memory > r.MemoryTotal {
			t.Errorf("%+v", r)
		}
	})
}
