package flows

import (
	"cmp"
	"maps"
	"time"

	"github.com/swarmnet/swarmnet/overlay/tally"
)

// maxSeries bounds the series with names. There is one more for each verdict.
const maxSeries = 500

// Totals are the values of a metric, by the labels from, to, and verdict or outcome.
type Totals map[[3]string]count

// Add counts connections. A party without a service is named by its kind.
func (t Totals) Add(k Key, n uint64, now time.Time) {
	if k == lostKey {
		return
	}
	label := func(p Party) string { return cmp.Or(p.Service, "("+p.Kind+")") }
	result := cmp.Or(k.Outcome, k.Verdict)
	series := [3]string{label(k.From), label(k.To), result}
	if _, known := t[series]; !known && len(t) >= maxSeries {
		series = [3]string{Others.Name, Others.Name, result}
	}
	t[series] = count{t[series].N + n, now.UnixNano()}
}

// Expire drops the series without a connection in the Window.
func (t Totals) Expire(now time.Time) {
	maps.DeleteFunc(t, func(_ [3]string, c count) bool { return c.Last < now.Add(-tally.Window).UnixNano() })
}
