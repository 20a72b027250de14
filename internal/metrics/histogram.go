package metrics

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// bounds are the upper bounds of the buckets, in seconds. They reach from an fsync to the start of a slow task.
var bounds = [...]float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 120}

// Histogram counts durations. The zero value is empty, and nil counts nothing. It is safe for concurrent use.
type Histogram struct {
	buckets [len(bounds) + 1]atomic.Uint64
	sum     atomic.Int64 // microseconds
}

// Observe counts a duration. A negative one, from two different clocks, counts as 0.
func (h *Histogram) Observe(d time.Duration) {
	if h == nil {
		return
	}
	d = max(d, 0)
	i, _ := slices.BinarySearch(bounds[:], d.Seconds())
	h.buckets[i].Add(1)
	h.sum.Add(d.Microseconds())
}

// Since counts the time since start.
func (h *Histogram) Since(start time.Time) { h.Observe(time.Since(start)) }

// AddHistogram adds the samples of a histogram.
func (s *Scrape) AddHistogram(m Metric, h *Histogram, labels ...string) {
	count, upTo := uint64(0), map[float64]uint64{}
	for i, bound := range bounds {
		count += h.buckets[i].Load()
		upTo[bound] = count
	}
	count += h.buckets[len(bounds)].Load()
	sum := float64(h.sum.Load()) / 1e6
	s.samples = append(s.samples, prometheus.MustNewConstHistogram(m.desc(), count, sum, upTo, labels...))
}
