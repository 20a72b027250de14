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
	batches       int
}

func (d *fakeDisk) put(records []byte, urgent bool) (int, error) {
	d.batches++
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
			q := newLogQueue(disk, diskPace)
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

func addLine(q *logQueue, n int) { q.add(appendRecord(nil, time.Now(), "stdout", numberedLine(n))) }

func TestSteadyOutputReachesTheDiskSoonAndInFewBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lines, period = 1000, 10 * time.Millisecond
		disk := &fakeDisk{t: t}
		q := newLogQueue(disk, diskPace)
		for n := range lines {
			addLine(q, n)
			synctest.Wait()
			q.mu.Lock() // a timer starts the next batch, and nothing else orders it after this read
			waiting := n + 1 - disk.next
			q.mu.Unlock()
			firstIsLate := n == 0 && waiting > 0
			lagsASecond := waiting > int(time.Second/period)
			if firstIsLate || lagsASecond {
				t.Errorf("after line %d, %d are not written", n, waiting)
			}
			time.Sleep(period)
		}
		<-q.flush()
		if disk.next != lines || disk.batches > lines/40 {
			t.Errorf("%d of %d lines were written, in %d batches", disk.next, lines, disk.batches)
		}
	})
}

func TestCatchingUpSkipsThePauseButSparesTheReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := &fakeDisk{t: t}
		q := newLogQueue(disk, diskPace)
		began := time.Now()
		for n := range 2 {
			addLine(q, n)
			<-q.catchUp()
			if disk.next != n+1 || time.Since(began) > 0 {
				t.Errorf("%d of %d lines are written after %s of virtual time", disk.next, n+1, time.Since(began))
			}
		}
		addLine(q, 2)
		time.Sleep(3 * diskPace.gatherTime) // the queue is idle now, whichever request has ended its pauses
		addLine(q, 3)
		synctest.Wait()
		<-q.catchUp() // a follower finds nothing after that line, and stops asking
		synctest.Wait()
		addLine(q, 4)
		synctest.Wait()
		if disk.next != 5 {
			t.Error("a line waits although no reader expects it")
		}
		disk.full = true
		addLine(q, 5)
		<-q.catchUp()
		synctest.Wait()
		if disk.dropped > 0 {
			t.Error("a reader has caused a notice on a full disk")
		}
		<-q.flush()
	})
}
