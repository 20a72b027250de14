package metrics

import (
	"encoding/json"
	"log/slog"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

func serve(t *testing.T, s *Scrape) string {
	answer, log := httptest.NewRecorder(), slog.New(slog.NewTextHandler(t.Output(), nil))
	Handler(func() *Scrape { return s }, log).ServeHTTP(answer, httptest.NewRequest("GET", "/metrics", nil))
	return answer.Body.String()
}

func TestEveryMetricIsServedUnderItsNameAndType(t *testing.T) {
	var s Scrape
	for m := range processStart {
		if labels := Catalog[m].LabelNames(); Catalog[m].Type == "histogram" {
			s.AddHistogram(m, new(Histogram), labels...)
		} else {
			s.Add(m, 1, labels...)
		}
	}
	text := serve(t, &s)
	for _, d := range Catalog {
		if !strings.Contains(text, "# TYPE "+d.Name+" "+d.Type+"\n") {
			t.Errorf("there is no %s %s", d.Type, d.Name)
		}
	}
}

func TestRepeatedSampleDoesNotFailTheScrape(t *testing.T) {
	var s Scrape
	s.Add(PanicsRecovered, 1)
	s.Add(PanicsRecovered, 1)
	if text := serve(t, &s); strings.Count(text, "\nswarmnet_panics_recovered_total 1\n") != 1 {
		t.Error(text)
	}
}

func TestFormat(t *testing.T) {
	var (
		s Scrape
		h Histogram
	)
	s.Add(ServiceTasks, 3, "a\"b\\c\nd\xff", "running")
	for _, d := range []time.Duration{-time.Second, 500 * time.Millisecond, time.Hour} {
		h.Observe(d)
	}
	s.AddHistogram(ReconcileDuration, &h, "ports")
	s.Add(ServiceTasks, 0, "web", "running")
	out := serve(t, &s)
	for _, want := range []string{
		`# TYPE swarmnet_service_tasks gauge
swarmnet_service_tasks{service="a\"b\\c\nd` + "\uFFFD" + `",state="running"} 3
swarmnet_service_tasks{service="web",state="running"} 0`,
		`_bucket{part="ports",le="0.25"} 1`, `_bucket{part="ports",le="0.5"} 2`, `_bucket{part="ports",le="+Inf"} 3`,
		`_sum{part="ports"} 3600.5`, `_count{part="ports"} 3`,
	} {
		if !strings.Contains(out, want+"\n") {
			t.Errorf("no %s in\n%s", want, out)
		}
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile("../../" + path)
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
