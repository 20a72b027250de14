package metrics

import (
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Handler serves the samples that collect returns, and the metrics of this process and of the Go runtime.
func Handler(collect func() *Scrape, log *slog.Logger) http.Handler {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collector(collect), collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorHandling:  promhttp.ContinueOnError,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		CoalesceGather: true, // one collection at a time, so that clients cannot take all processors
	})
}

// collector is a prometheus.Collector.
type collector func() *Scrape

// Describe names no metric, because they depend on the node's role. So registering does not collect.
func (collector) Describe(chan<- *prometheus.Desc) {}

func (collect collector) Collect(to chan<- prometheus.Metric) {
	for _, sample := range collect().samples {
		to <- sample
	}
}
