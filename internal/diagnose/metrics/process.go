package metrics

import (
	"fmt"
	"os"
	runtimemetrics "runtime/metrics"
	"syscall"
	"time"
)

// AddProcess adds the metrics of this process and of the Go runtime. A value that cannot be read is left out.
func (s *Scrape) AddProcess(started time.Time) {
	s.Add(processStart, float64(started.Unix()))
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		s.Add(processCPU, float64(usage.Utime.Nano()+usage.Stime.Nano())/1e9)
	}
	if statm, err := os.ReadFile("/proc/self/statm"); err == nil {
		var size, resident float64 // pages
		if _, err := fmt.Sscan(string(statm), &size, &resident); err == nil {
			s.Add(processResident, resident*float64(os.Getpagesize()))
		}
	}
	if files, err := os.ReadDir("/proc/self/fd"); err == nil {
		s.Add(processFiles, float64(len(files)))
	}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		s.Add(processMaxFiles, float64(limit.Cur))
	}
	for m, name := range map[Metric]string{
		goGoroutines: "/sched/goroutines:goroutines",
		goThreads:    "/sched/threads/total:threads",
		goHeap:       "/memory/classes/heap/objects:bytes",
		goAllocated:  "/gc/heap/allocs:bytes",
	} {
		sample := []runtimemetrics.Sample{{Name: name}}
		runtimemetrics.Read(sample)
		if sample[0].Value.Kind() == runtimemetrics.KindUint64 {
			s.Add(m, float64(sample[0].Value.Uint64()))
		}
	}
}
