package process

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDisk checks that each numbered line either arrives in its turn, or is counted by a notice in its place.
type fakeDisk struct {
	t             *testing.T
	delay         time.Duration
	full          bool
	next, dropped int
}

func (d *fakeDisk) put(records []byte, urgent bool) (int, error) {
	time.Sleep(d.delay)
	if d.full && !urgent {
		return 0, errReserve
	}
	for record := range bytes.Lines(records) {
		line, _ := parseRecord(record)
		var n int
		if _, err := fmt.Sscanf(string(line.Data), linesMissing+"%d dropped", &n); err == nil {
			d.dropped += n
			d.next += n
			continue
		}
		if !bytes.Equal(line.Data, numberedLine(d.next)) {
			d.t.Errorf("line %d is %.20q", d.next, line.Data)
		}
		d.next++
	}
	return len(records), nil
}

func numberedLine(n int) []byte { return fmt.Appendf(nil, "%-1000d\n", n) }

func TestOnlyAHealthyDiskMakesAWorkloadWait(t *testing.T) {
	const lines = 20_000
	for name, disk := range map[string]*fakeDisk{
		"healthy": {delay: 100 * time.Millisecond}, "slow": {delay: 400 * time.Millisecond},
		"hung": {delay: time.Hour}, "full": {full: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			disk.t = t
			q := newLogQueue(disk, "slow", diskPatience)
			began := time.Now()
			for n := range lines {
				q.add(appendRecord(nil, time.Now(), "stdout", numberedLine(n)))
			}
			if waited := time.Since(began); name != "healthy" && waited > diskPatience {
				t.Errorf("%s: the workload has waited for %s of virtual time", name, waited)
			}
			time.Sleep(24 * time.Hour)
			synctest.Wait()
			if disk.next != lines || (disk.dropped == 0) != (name == "healthy") {
				t.Errorf("%s: %d lines are accounted for, %d of them dropped", name, disk.next, disk.dropped)
			}
		})
	}
}
