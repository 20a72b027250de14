// Package metrics lists the metrics of the daemon and writes them in the text format of Prometheus, version 0.0.4.
//
// There is no registry and no background work: each part of the daemon adds its current values to a Scrape. The client
// library of Prometheus is not used because it would add to the resident memory of every idle daemon.
package metrics

import (
	"fmt"
	"io"
	"strconv"
	"strings"
)

// ContentType is the media type of a Scrape.
const ContentType = "text/plain; version=0.0.4; charset=utf-8"

// Scrape collects the samples for one request. The zero value is empty.
type Scrape struct {
	lines [len(Catalog)][]byte
}

// Add adds a sample of a gauge or counter. labels are the values, in the order of the metric's label names.
func (s *Scrape) Add(m Metric, value float64, labels ...string) {
	s.sample(m, "", Catalog[m].LabelNames(), labels, value)
}

// AddBool adds a gauge that is 1 or 0.
func (s *Scrape) AddBool(m Metric, set bool, labels ...string) {
	if set {
		s.Add(m, 1, labels...)
	} else {
		s.Add(m, 0, labels...)
	}
}

func (s *Scrape) sample(m Metric, suffix string, names, values []string, value float64) {
	if len(names) != len(values) {
		panic(fmt.Sprintf("metrics: %s has the labels %q, but got %q", Catalog[m].Name, names, values))
	}
	b := append(append(s.lines[m], Catalog[m].Name...), suffix...)
	separator := byte('{')
	for i, name := range names {
		b = append(append(append(b, separator), name...), '=')
		b, separator = appendQuoted(b, values[i]), ','
	}
	if len(names) > 0 {
		b = append(b, '}')
	}
	s.lines[m] = append(strconv.AppendFloat(append(b, ' '), value, 'f', -1, 64), '\n')
}

// appendQuoted appends the value of a label. The format has three escapes and requires UTF-8.
func appendQuoted(b []byte, value string) []byte {
	b = append(b, '"')
	for _, c := range []byte(strings.ToValidUTF8(value, "\uFFFD")) {
		switch c {
		case '\\', '"':
			b = append(b, '\\', c)
		case '\n':
			b = append(b, '\\', 'n')
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}

// WriteTo writes the metrics that have samples.
func (s *Scrape) WriteTo(w io.Writer) (total int64, err error) {
	for m, lines := range s.lines {
		if len(lines) == 0 {
			continue
		}
		d := Catalog[m]
		n, err := fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n%s", d.Name, d.Help, d.Name, d.Type, lines)
		total += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}
