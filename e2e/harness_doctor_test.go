package e2e

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
)

// agree waits until `swarmnet diff` prints nothing on each of the nodes.
func (c cluster) agree(nodes ...string) time.Duration {
	c.t.Helper()
	var most time.Duration
	for _, n := range nodes {
		took := labtest.Eventually(c.t, n+" to agree", func() error { return c.differs(n) })
		most = max(most, took)
	}
	return most
}

// differs returns the output of `swarmnet diff` on a node as an error, or nil if the node agrees with its desired
// state.
func (c cluster) differs(node string, args ...string) error {
	r, err := c.Run(c.t.Context(), node, append([]string{"swarmnet", "diff"}, args...)...)
	if err == nil && (r.Code != 0 || r.Stdout != "") {
		err = fmt.Errorf("status %d: %s%s", r.Code, r.Stdout, r.Stderr)
	}
	return err
}

const pastEvents = "swarmnet events --since 1h --until 0s "

const metricsURL = "http://127.0.0.1:9747"

// scrape returns the sum of each series over the nodes.
func (c cluster) scrape(nodes ...string) (map[string]float64, error) {
	sums := map[string]float64{}
	for _, node := range nodes {
		text, err := c.Swarmnet(c.t.Context(), node, "probe", "get", metricsURL+"/metrics")
		if err != nil {
			return nil, err
		}
		for line := range strings.SplitSeq(text, "\n") {
			i := strings.LastIndexByte(line, ' ')
			if value, err := strconv.ParseFloat(line[i+1:], 64); err == nil && line[0] != '#' {
				sums[line[:i]] += value
			}
		}
	}
	return sums, nil
}

// awaitMetrics waits for sums over the nodes. A condition is "SERIES = N" or "SERIES > N", without the common prefix.
// The labels of a series are in alphabetical order.
func (c cluster) awaitMetrics(nodes []string, conditions ...string) (sums map[string]float64) {
	c.t.Helper()
	labtest.Eventually(c.t, "the metrics", func() (err error) {
		sums, err = c.scrape(nodes...)
		for _, condition := range conditions {
			f := strings.Fields(condition)
			got, ok := sums["swarmnet_"+f[0]]
			if want := decode[float64](c.t, f[2]); !ok || f[1] == "=" && got != want || f[1] == ">" && got <= want {
				err = errors.Join(err, fmt.Errorf("want %s, got %v (present: %v)", condition, got, ok))
			}
		}
		return err
	})
	return sums
}

// diagnoses waits until doctor on a node exits with a status and has a finding for each regular expression. A finding
// reads "CHECK VERDICT FOUND fix: FIX". It returns all findings.
func (c cluster) diagnoses(node string, want int, patterns ...string) (got []verdict) {
	c.t.Helper()
	labtest.Eventually(c.t, "the findings of doctor on "+node, func() error {
		var code int
		got, code = c.look(node, "doctor")
		var text string
		for _, f := range got {
			text += fmt.Sprintf("%s %s %s fix: %s\n", f.Check, f.Verdict, f.Found, f.Cure)
		}
		for _, p := range patterns {
			if code != want || !regexp.MustCompile(p).MatchString(text) {
				return fmt.Errorf("status %d, want %d and %q in\n%s", code, want, p, text)
			}
		}
		c.t.Logf("doctor on %s:\n%s", node, text)
		return nil
	})
	return got
}

// typeCures runs the first command in the cure of each finding of a check.
func (c cluster) typeCures(node, check string, findings []verdict) {
	c.t.Helper()
	for _, f := range findings {
		if f.Check == check && f.Cure != "" {
			c.sh(node, strings.Split(f.Cure, "`")[1])
		}
	}
}

// faults returns the findings with the verdict wrong. The exit status must agree with them.
func (c cluster) faults(node string, args ...string) []verdict {
	c.t.Helper()
	all, status := c.look(node, append([]string{"doctor"}, args...)...)
	wrong := slices.DeleteFunc(slices.Clone(all), func(v verdict) bool { return v.Verdict != "wrong" })
	if len(all) == 0 || status != min(len(wrong), 1) {
		c.t.Fatalf("doctor %v: status %d with %+v", args, status, all)
	}
	return wrong
}

// healthy waits until doctor on a node finds no fault.
func (c cluster) healthy(node string) {
	c.t.Helper()
	labtest.Eventually(c.t, "doctor to find no fault", func() error {
		if wrong := c.faults(node); len(wrong) > 0 {
			return fmt.Errorf("%+v", wrong)
		}
		return nil
	})
}
