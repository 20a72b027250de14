package main

import (
	"context"
	"time"

	"golang.org/x/sys/unix"
)

// cpuSeconds returns the CPU time of a process with all its threads. pid 0 means this process. The time includes
// softirqs that interrupt the process.
func cpuSeconds(pid int) float64 {
	clock := int32(unix.CLOCK_PROCESS_CPUTIME_ID)
	if pid != 0 {
		clock = int32(^uint32(pid))<<3 | 2 // clock_getcpuclockid(3)
	}
	var t unix.Timespec
	if unix.ClockGettime(clock, &t) != nil {
		return 0
	}
	return float64(t.Nano()) / 1e9
}

// cpuOfAll returns the sum of cpuSeconds.
func cpuOfAll(pids []int) (seconds float64) {
	for _, pid := range pids {
		seconds += cpuSeconds(pid)
	}
	return seconds
}

// awaitCalm waits until processes use less than 3 % of a core on average. After much work they must stay calm for
// longer, because they may only be waiting for the disk.
func awaitCalm(ctx context.Context, pids []int) error {
	start := cpuOfAll(pids)
	return until(ctx, 5*time.Minute, "the daemons are calm", func() (bool, error) {
		before := cpuOfAll(pids)
		span := aftermath + time.Duration(min(before-start, 2)*float64(time.Second))
		err := sleep(ctx, span)
		return cpuOfAll(pids)-before < 0.03*span.Seconds()*float64(len(pids)), err
	})
}
