package metrics

import (
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestFormat(t *testing.T) {
	var (
		s   Scrape
		h   Histogram
		out strings.Builder
	)
	s.Add(ServiceTasks, 3, "a\"b\\c\nd\xff", "running")
	for _, d := range []time.Duration{-time.Second, 500 * time.Millisecond, time.Hour} {
		h.Observe(d)
	}
	s.AddHistogram(ReconcileDuration, &h, "ports")
	s.Add(ServiceTasks, 0, "web", "running")
	if _, err := s.WriteTo(&out); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`# TYPE swarmnet_service_tasks gauge
swarmnet_service_tasks{service="a\"b\\c\nd` + "\uFFFD" + `",state="running"} 3
swarmnet_service_tasks{service="web",state="running"} 0`,
		`_bucket{part="ports",le="0.25"} 1`, `_bucket{part="ports",le="0.5"} 2`, `_bucket{part="ports",le="+Inf"} 3`,
		`_sum{part="ports"} 3600.5`, `_count{part="ports"} 3`,
	} {
		if !strings.Contains(out.String(), want+"\n") {
			t.Errorf("no %s in\n%s", want, &out)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile("../../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	if strings.HasSuffix(path, ".json") && !json.Valid(b) {
		t.Errorf("%s is not JSON", path)
	}
	return string(b)
}

func TestAlertsDashboardAndManualUseKnownNames(t *testing.T) {
	labels := map[string][]string{}
	for _, d := range Catalog {
		labels[d.Name] = append(d.LabelNames(), "job", "instance")
		if d.Type == "histogram" {
			labels[d.Name+"_bucket"] = labels[d.Name]
		}
	}
	selector, matcher := regexp.MustCompile(`\b((?:swarmnet|process|go)_\w+)(\{[^}]*})?`), regexp.MustCompile(`(\w+)!?=`)
	paths := []string{"deploy/prometheus/alerts.yml", "deploy/grafana/swarmnet.json", "docs/operate/monitoring.md"}
	for _, path := range paths {
		found := selector.FindAllStringSubmatch(read(t, path), -1)
		if len(found) == 0 {
			t.Errorf("%s names no metric", path)
		}
		for _, m := range found {
			if labels[m[1]] == nil {
				t.Errorf("%s: there is no metric %s", path, m[1])
			}
			for _, label := range matcher.FindAllStringSubmatch(m[2], -1) {
				if !slices.Contains(labels[m[1]], label[1]) {
					t.Errorf("%s: %s has no label %s", path, m[1], label[1])
				}
			}
		}
	}
}

func TestEveryAlertIsTested(t *testing.T) {
	tests := read(t, "deploy/prometheus/alerts_test.yml")
	for _, alert := range regexp.MustCompile(`Swarmnet\w+`).FindAllString(read(t, "deploy/prometheus/alerts.yml"), -1) {
		if !strings.Contains(tests, alert) {
			t.Errorf("alerts_test.yml lacks %s", alert)
		}
	}
}
