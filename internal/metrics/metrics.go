// Package metrics lists the metrics of the daemon, and serves them. There is no background work: each part of the daemon
// adds its current values to a Scrape.
package metrics

import (
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/swarmnet/swarmnet/internal/util/ordered"
)

// Scrape collects the samples for one request. The zero value is empty.
type Scrape struct{ samples []prometheus.Metric }

// Add adds a sample of a gauge or counter. labels are the values, in the order of the metric's label names.
func (s *Scrape) Add(m Metric, value float64, labels ...string) {
	kind := prometheus.GaugeValue
	if Catalog[m].Type == "counter" {
		kind = prometheus.CounterValue
	}
	labels = ordered.Map(labels, func(l string) string { return strings.ToValidUTF8(l, "\uFFFD") })
	s.samples = append(s.samples, prometheus.MustNewConstMetric(m.desc(), kind, value, labels...))
}

// AddBool adds a gauge that is 1 or 0.
func (s *Scrape) AddBool(m Metric, set bool, labels ...string) {
	if set {
		s.Add(m, 1, labels...)
	} else {
		s.Add(m, 0, labels...)
	}
}

func (m Metric) desc() *prometheus.Desc { return descs()[m] }

// descs waits for the first scrape, because every shim runs the initializers of all packages.
var descs = sync.OnceValue(func() []*prometheus.Desc {
	return ordered.Map(Catalog[:], func(d Description) *prometheus.Desc {
		return prometheus.NewDesc(d.Name, d.Help, d.LabelNames(), nil)
	})
})
