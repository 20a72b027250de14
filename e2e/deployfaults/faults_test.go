package deployfaults

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
)

type fault string

const (
	managerDies    fault = "the manager in use dies"
	answerIsLost   fault = "the manager in use dies before its answers arrive"
	workerDies     fault = "a worker dies"
	registryFails  fault = "the registry fails"
	registryLimits fault = "the registry limits"
	sameDeploy     fault = "a second deploy of the file starts"
	otherDeploy    fault = "a deploy of another file starts"
)

// faults are taken in turn, so that consecutive seeds have all of them.
var faults = []fault{managerDies, answerIsLost, workerDies, registryFails, registryLimits, sameDeploy, otherDeploy}

// longestOutage keeps a deploy from waiting half a minute for tasks that cannot pull their image.
const longestOutage = 8 * time.Second

func TestDeploysUnderFaults(t *testing.T) {
	testenv.Heavy(t)
	for _, seed := range seeds.Take(t, len(faults)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			newStory(t, seed).tell()
		})
	}
}

// story is one deploy with one fault.
type story struct {
	*cluster
	draw    *rand.Rand
	fault   fault
	isFirst bool // the stack does not exist yet

	main, rival *command // rival is nil until it starts
	rivalErr    error
	background  sync.WaitGroup
}

func newStory(t *testing.T, seed uint64) *story {
	s := &story{cluster: newCluster(t), draw: rand.New(rand.NewPCG(seed, 0)), fault: faults[seed%uint64(len(faults))]}
	s.isFirst = s.draw.IntN(2) == 0
	t.Logf("%s; the first deploy: %t", s.fault, s.isFirst)
	return s
}

func (s *story) tell() {
	if !s.isFirst {
		s.finish(s.drawRelease(s.draw, "v1"))
	}
	r, other := s.drawRelease(s.draw, "v2"), s.drawRelease(s.draw, "v3")
	s.t.Log(r.text)
	s.main = &command{cluster: s.cluster, release: r}
	s.plantFault(other)

	err := s.main.run()
	shown := s.workloads.show(r, atExit)
	s.registry.onRequest.Store(nil)
	s.background.Wait()
	s.judge(err, shown)

	s.registry.isDown.Store(false)
	s.finish(r)
	s.checkNothingHappenedTwice(r)
}

// plantFault lets the fault happen at a random call: one of the writes, a request to the registry, or any.
func (s *story) plantFault(other *release) {
	counts := func(string) bool { return true }
	var left atomic.Int64
	left.Store(s.draw.Int64N(45))
	switch aims := s.draw.IntN(3) > 0; {
	case aims && (s.fault == registryFails || s.fault == registryLimits):
		counts = func(method string) bool { return method == "registry" }
		left.Store(s.draw.Int64N(6))
	case aims:
		counts = isWrite
		left.Store(s.draw.Int64N(int64(len(s.main.release.services) + 3)))
	}
	var inUse atomic.Value
	s.main.onCall = func(manager, method string) {
		if manager != "" {
			inUse.Store(manager)
		}
		if counts(method) && left.Add(-1) == -1 {
			s.t.Log("the fault happens at", method)
			s.cause(inUse.Load().(string), other)
		}
	}
	s.registry.onRequest.Store(new(func() { s.main.onCall("", "registry") }))
}

func isWrite(method string) bool {
	return slices.ContainsFunc([]string{"Create", "Update", "Put", "Remove"}, func(verb string) bool {
		return strings.HasPrefix(method, verb)
	})
}

func (s *story) cause(inUse string, other *release) {
	manager := s.managers[slices.Index(s.addrs(), inUse)]
	delay := time.Duration(s.draw.Int64N(int64(100 * time.Millisecond)))
	switch s.fault {
	case managerDies:
		manager.stop()
	case answerIsLost:
		s.main.muted.Store(inUse, true)
		s.background.Go(func() {
			time.Sleep(delay) // any moment will do: before the change is stored, or after it
			manager.stop()
		})
	case workerDies:
		s.workers[s.draw.IntN(len(s.workers))].losePower()
	case registryFails:
		s.registry.isDown.Store(true)
		time.AfterFunc(time.Duration(s.draw.Int64N(int64(longestOutage))), func() { s.registry.isDown.Store(false) })
	case registryLimits:
		s.registry.limited.Store(1 + s.draw.Int64N(2))
	case sameDeploy, otherDeploy:
		s.rival = &command{cluster: s.cluster, release: s.main.release}
		if s.fault == otherDeploy {
			s.rival.release = other
		}
		s.background.Go(func() { s.rivalErr = s.rival.run() })
		time.Sleep(delay) // either may be ahead
	}
}

// judge compares the results of the deploys with the workloads. shown is their verdict at the end of the main one.
func (s *story) judge(err, shown error) {
	hasOtherFile := s.rival != nil && s.fault == otherDeploy
	switch {
	case hasOtherFile: // each may replace the other's workloads at any time
		s.judgeOvertaken(s.main.release, err)
		s.judgeOvertaken(s.rival.release, s.rivalErr)
		if s.isFirst && err != nil && s.rivalErr != nil {
			s.t.Error("two first deploys have both failed")
		}
	case err == nil && shown != nil:
		s.t.Errorf("the deploy has succeeded, but %v", shown)
	case err != nil && shown == nil:
		s.t.Error("the deploy has failed, but the workloads show its file")
	case err != nil && s.fault != registryFails, s.rivalErr != nil:
		s.t.Error("a deploy has failed needlessly")
	}
}

func (s *story) judgeOvertaken(r *release, err error) {
	if err == nil && !s.workloads.haveShown(r) {
		s.t.Errorf("the deploy of %s has succeeded, but the workloads have never shown it", r.tag)
	}
}

// finish deploys a release without a new fault.
func (s *story) finish(r *release) {
	s.succeeds((&command{cluster: s.cluster, release: r}).run())
	s.succeeds(s.workloads.show(r, atExit))
	testwait.NoError(s.t, "only the release runs", func() error { return s.workloads.show(r, inTheEnd) })
}

// checkNothingHappenedTwice looks for a second migration or rollout, unless the fault is a reason for one.
func (s *story) checkNothingHappenedTwice(r *release) {
	if s.fault == workerDies || s.fault == registryFails || s.fault == otherDeploy {
		return
	}
	for name, want := range r.services {
		starts := s.workloads.count(func(w *workload) bool { return w.service == name && w.content == want.content })
		if starts != want.replicas {
			s.t.Errorf("%s has started %d workloads for %d replicas", name, starts, want.replicas)
		}
	}
}
