package lag

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// stall starts a meter whose first wake-up is late by d.
func stall(t *testing.T, d time.Duration) {
	m := Start()
	t.Cleanup(m.Stop)
	time.Sleep(d)
	go m.Run(t.Context(), slog.New(slog.DiscardHandler))
}

func TestATimerWaitsLongerOnlyAfterARecentDelay(t *testing.T) {
	for _, c := range []struct{ delay, timeout, grace time.Duration }{
		{0, time.Second, 0},
		{harmless, time.Second, 0},
		{2 * harmless, time.Second, 2 * harmless * factor},
		{time.Hour, time.Second, MaxGrace},
		{time.Hour, time.Minute, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			stall(t, c.delay)
			began := time.Now()
			<-NewTimer(c.timeout).C
			if got := time.Since(began) - c.timeout; got != c.grace {
				t.Errorf("%+v: the grace is %v", c, got)
			}
		})
	}
}

func TestATimerCanBeStoppedDuringItsGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timer := AfterFunc(time.Second, func() { t.Error("it has fired") })
		stall(t, 2*time.Second)
		if !timer.Stop() || timer.Stop() {
			t.Error("only the first Stop must find it running")
		}
		time.Sleep(time.Minute)
	})
}

func TestResetDropsAnUnreadExpiry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timer := NewTimer(time.Second)
		time.Sleep(time.Minute)
		timer.Reset(time.Second)
		if len(timer.C) > 0 {
			t.Error("the old expiry remains")
		}
		<-timer.C
	})
}
