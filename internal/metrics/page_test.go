package metrics

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

var rewrite = flag.Bool("rewrite", false, "write the manual's page of metrics and alerts again")

const pageHead = `# Metrics and alerts

<!-- Generated from catalog.go and alerts.yml by: go test ./internal/metrics -rewrite -->

[Monitoring](../operate/monitoring.md) explains how to collect these metrics and install the alerts.
`

func TestPageIsCurrent(t *testing.T) {
	const file = "docs/reference/metrics.md"
	want := pageHead + metricsSection() + alertsSection(t)
	if *rewrite {
		if err := os.WriteFile("../../"+file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if read(t, file) != want {
		t.Errorf("%s is stale: run go test ./internal/metrics -rewrite", file)
	}
}

func metricsSection() string {
	groupFrom := map[Metric]string{
		BuildInfo:    "Node",
		RaftIsLeader: "Manager",
		ClusterNodes: "Leader",
		processStart: "Process",
	}
	text := "\n## Metrics\n"
	for i, d := range Catalog {
		if group, ok := groupFrom[Metric(i)]; ok {
			text += "\n### " + group + " metrics\n\n| name | type | labels | meaning |\n|---|---|---|---|\n"
		}
		text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", d.Name, d.Type, strings.Join(d.LabelNames(), ", "), d.Help)
	}
	return text + "\nThe daemon also has the other `process_` and `go_` metrics of Prometheus's Go client.\n"
}

func alertsSection(t *testing.T) string {
	var file struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr, For    string
				Labels, Annotations map[string]string
			}
		}
	}
	if err := yaml.Unmarshal([]byte(read(t, "deploy/prometheus/alerts.yml")), &file); err != nil {
		t.Fatal(err)
	}
	text := "\n## Alerts\n"
	for _, group := range file.Groups {
		for _, r := range group.Rules {
			when := "as soon as this holds"
			if r.For != "" {
				when = "when this has held for " + r.For
			}
			message := withPlaceholders(r.Annotations["summary"] + " " + r.Annotations["description"])
			text += fmt.Sprintf("\n### %s\n\n%s\n\nIt fires with the severity `%s` %s:\n\n```promql\n%s\n```\n",
				r.Alert, message, r.Labels["severity"], when, r.Expr)
		}
	}
	return text
}

// withPlaceholders replaces the variables of an annotation: {{ $labels.service }} becomes SERVICE.
func withPlaceholders(annotation string) string {
	label := regexp.MustCompile(`{{ \$labels\.(\w+) }}`)
	annotation = strings.ReplaceAll(annotation, "{{ $value }}", "N")
	return label.ReplaceAllStringFunc(annotation, func(variable string) string {
		return strings.ToUpper(label.ReplaceAllString(variable, "$1"))
	})
}
