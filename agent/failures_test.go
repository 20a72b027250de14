package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// refusing is a kernel that refuses the mesh while it is told to.
type refusing struct {
	fakeBalancer
	refuses atomic.Bool
}

func (r *refusing) Mesh(ctx context.Context, m ingress.Mesh) error {
	if r.refuses.Load() {
		return errors.New("rule 2 of chain inet t c (payload): operation not permitted\nand more")
	}
	return r.fakeBalancer.Mesh(ctx, m)
}

// The managers and `doctor` are told why published ports are not in force, and when they are again.
func TestFailuresAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost()
		b, lb := newBossFor(t, h), &refusing{fakeBalancer: fakeBalancer{h}}
		lb.refuses.Store(true)
		a, _ := startAgentWith(t, h, lb, t.TempDir(), b.addr)
		b.sets <- assignments(1)
		told := func(want ...model.PartFailure) func() bool {
			return func() bool {
				b.mu.Lock()
				defer b.mu.Unlock()
				return slices.Equal(b.failures, want) && slices.Equal(a.Failures(), want)
			}
		}
		why := model.PartFailure{Part: model.PartPorts, Why: "rule 2 of chain inet t c (payload): operation not permitted; and more"}
		testwait.Until(t, "the managers are told why", told(why))
		if d, err := a.Diff(t.Context()); err != nil || !slices.Contains(d.Failures, why) {
			t.Errorf("diff says %+v: %v", d, err)
		}
		lb.refuses.Store(false)
		testwait.Until(t, "the managers are told that all is in force", told())
		a.ManagerFailed(errors.New("damaged"))
		testwait.Until(t, "the managers are told that one of them has failed", told(model.PartFailure{Part: model.PartManager, Why: "damaged"}))
		a.ManagerFailed(nil)
		testwait.Until(t, "the managers are told that it works again", told())
		testwait.Until(t, "the set is acknowledged", func() bool { b.mu.Lock(); defer b.mu.Unlock(); return b.applied == 1 })
	})
}

// Failures that pass soon, and reasons that change with each attempt, do not keep the managers busy.
func TestFailuresAreReportedSeldom(t *testing.T) {
	var f failureReports
	now := time.Unix(0, 0)
	var last []model.PartFailure
	step := func(d time.Duration, why ...string) (news bool) {
		now = now.Add(d)
		var is []model.PartFailure
		for _, w := range why {
			is = append(is, model.PartFailure{Part: model.PartPorts, Why: w})
		}
		got := f.update(now, is)
		news, last = !slices.Equal(got, last), got
		return news
	}
	for range 100 {
		if step(time.Second, "busy") || step(time.Second) {
			t.Fatalf("a failure that passed is reported: %v", last)
		}
	}
	reports := 0
	for i := range int(10 * time.Minute / time.Second) {
		if step(time.Second, "attempt "+strings.Repeat("x", i)) {
			reports++
		}
	}
	if most := int(10*time.Minute/failureReportPause) + 1; reports == 0 || reports > most {
		t.Errorf("%d reports in ten minutes, at most %d are wanted", reports, most)
	}
	if !step(time.Second) || last != nil {
		t.Errorf("the end is not reported: %v", last)
	}
}
