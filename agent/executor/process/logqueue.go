package process

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// queueSize limits the bytes that wait in a logQueue. As many again may be on their way to its target.
	queueSize = 1 << 20
	// batchSize is the number of waiting bytes that ends the pause between two batches.
	batchSize = 64 << 10
	// healthyRate is the least speed of a target for which a workload waits, in bytes per second.
	healthyRate = 4 << 20
)

// logTarget takes the records of a logQueue, one call at a time.
type logTarget interface {
	// put returns the length of the whole records that it has stored. Urgent ones may use the reserve of a disk.
	put(records []byte, urgent bool) (int, error)
}

// logPace has the settings of a logQueue.
type logPace struct {
	tooSlow      string        // the reason in notices
	gatherTime   time.Duration // the pause after a batch, in which further lines gather
	fullPatience time.Duration
}

// logQueue keeps a slow target from blocking a workload. If it is full, the workload waits, because it can outrun even
// a healthy disk. But the waits use up the queue's patience, which only a quick write restores. Without patience, the
// oldest records are dropped, and a notice takes their place. An idle queue has no goroutine and no buffer.
type logQueue struct {
	logPace
	target       logTarget
	hurry, taken chan struct{} // wake run and add

	mu       sync.Mutex
	records  []byte
	lost     logLoss // before records
	patience time.Duration
	idle     chan struct{} // closed when run ends; nil: it does not run
	passed   chan struct{} // closed when the target has got records; nil: nobody waits for that
	stopped  bool

	// While the target fails, notices are due at growing intervals.
	noticeDue   bool
	noticeTimer *time.Timer // nil: none is pending
	noticePause time.Duration
}

func newLogQueue(target logTarget, pace logPace) *logQueue {
	return &logQueue{
		logPace: pace, target: target, patience: pace.fullPatience,
		hurry: make(chan struct{}, 1), taken: make(chan struct{}, 1),
	}
}

// add queues a record. Calls must not overlap.
func (q *logQueue) add(record []byte) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.records)+len(record) > queueSize {
		if q.patience > 0 {
			q.awaitRoom()
		} else {
			q.dropOlderHalf()
		}
	}
	if q.stopped {
		return
	}
	q.records = append(q.records, record...)
	if len(q.records) >= batchSize {
		wake.Up(q.hurry)
	}
	q.start()
}

// awaitRoom releases the lock while it waits.
func (q *logQueue) awaitRoom() {
	timeout := time.After(q.patience)
	began := time.Now()
	q.mu.Unlock()
	select {
	case <-q.taken:
	case <-timeout:
	}
	q.mu.Lock()
	q.patience -= time.Since(began)
}

func (q *logQueue) dropOlderHalf() {
	older := wholeRecords(q.records, int64(len(q.records)/2))
	q.lost = q.lost.then(lossOf(older, q.tooSlow))
	q.records = slices.Delete(q.records, 0, len(older))
}

// start makes sure that run runs. The caller holds the lock.
func (q *logQueue) start() {
	if q.idle == nil {
		q.idle = make(chan struct{})
		go q.run()
	}
}

// flush returns a channel that is closed when the queue is empty, and the target has been told of any loss.
func (q *logQueue) flush() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.noticeDue = true
	if q.noticeTimer != nil {
		q.noticeTimer.Stop()
		q.noticeTimer = nil
	}
	wake.Up(q.hurry)
	q.start()
	return q.idle
}

// catchUp returns a channel that is closed when the target has got the present records, or has refused them. Unlike
// flush, it does not wait for later ones, and forces no notice.
func (q *logQueue) catchUp() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.passed == nil {
		q.passed = make(chan struct{})
	}
	wake.Up(q.hurry)
	q.start()
	return q.passed
}

// stop makes the queue ignore further records.
func (q *logQueue) stop() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stopped = true
}

// run passes batches to the target until the queue is empty.
func (q *logQueue) run() {
	q.mu.Lock()
	defer q.mu.Unlock()
	var batch []byte
	for len(q.records) > 0 || q.noticeDue || q.passed != nil {
		batch, q.records = q.records, batch[:0]
		lost := q.lost
		q.lost = logLoss{}
		noticeDue := q.noticeDue
		q.noticeDue = false
		passed := q.passed
		q.passed = nil
		wake.Up(q.taken)
		q.mu.Unlock()

		began := time.Now()
		lost = q.deliver(lost, batch)
		quick := time.Since(began) < time.Duration(len(batch))*time.Second/healthyRate
		if passed != nil {
			close(passed)
		}
		if noticeDue {
			lost = q.tell(lost, true)
		} else if len(batch) > 0 { // otherwise the next line must not wait, because a follower would not ask for it
			q.gather()
		}

		q.mu.Lock()
		if quick {
			q.patience = q.fullPatience
		}
		q.lost = lost.then(q.lost)
		q.planNotice()
	}
	q.records = nil
	close(q.idle)
	q.idle = nil
}

func (q *logQueue) gather() {
	select {
	case <-q.hurry:
	case <-time.After(q.gatherTime):
	}
}

// deliver writes the notice of an earlier loss, and then a batch. It returns the loss that has no notice yet.
func (q *logQueue) deliver(lost logLoss, batch []byte) logLoss {
	lost = q.tell(lost, false)
	if lost.lines > 0 || len(batch) == 0 {
		return lost.then(lossOf(batch, lost.why))
	}
	n, err := q.target.put(batch, false)
	if err != nil {
		return lossOf(batch[n:], cmp.Or(errors.Unwrap(err), err).Error())
	}
	return logLoss{}
}

// tell writes the notice of a loss. It returns the loss if that fails.
func (q *logQueue) tell(lost logLoss, urgent bool) logLoss {
	if lost.lines == 0 {
		return lost
	}
	if _, err := q.target.put(lost.notice(), urgent); err != nil {
		return lost
	}
	return logLoss{}
}

// planNotice makes sure that a loss is told even if no later record is written. The caller holds the lock.
func (q *logQueue) planNotice() {
	if q.lost.lines > 0 && q.noticeTimer == nil && !q.stopped {
		q.noticePause = min(max(2*q.noticePause, time.Second), 10*time.Minute)
		q.noticeTimer = time.AfterFunc(q.noticePause, func() { q.flush() })
	}
}
