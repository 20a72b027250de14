package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
)

const (
	// commandGoal is the most CPU time that a row may cost, in multiples of Swarm's.
	commandGoal = 1.2
	worstRows   = 5
	typicalRows = 3

	commandLine = "%-58s | %-46s | %-46s | %s\n"
	nearCell    = "%13s %5s %7s %6s %5s %5s"
	farCell     = "%13s %13s %6s %5s %5s"
)

// commandCost is the cost of one run.
type commandCost struct {
	meterReading
	daemons    float64 // seconds of CPU time
	roundTrips float64
}

// figure returns the value by which a row's runs are compared.
func (r commandRow) figure(c commandCost) float64 {
	if r.kind == fromAfar {
		return max(c.roundTrips, 1) // noise can exceed the delay
	}
	return c.CPU + c.daemons
}

// measuredRow has the median run of each interface of a row.
type measuredRow struct {
	commandRow
	costs map[commandInterface]commandCost
}

// against returns the ratio of an interface's figure to that of another row and interface, or 0 if one is missing.
func (m measuredRow) against(via commandInterface, other measuredRow, otherVia commandInterface) float64 {
	own, hasOwn := m.costs[via]
	base, hasBase := other.costs[otherVia]
	if !hasOwn || !hasBase {
		return 0
	}
	return m.figure(own) / m.figure(base)
}

func (m measuredRow) againstSwarm(via commandInterface) float64 {
	return m.against(via, m, dockerOnSwarm)
}

// commandReport prints each row as soon as it is measured, because a size takes minutes.
type commandReport struct {
	out         io.Writer
	size        int
	rows, first []measuredRow // of this size, and of the first one
	failed      []string
}

func (p *commandReport) beginSize(size int, swarmVersion string) {
	if p.first == nil {
		p.first = p.rows
	}
	p.size, p.rows = size, nil
	fmt.Fprintf(p.out, "\n### N = %d, beside %s\n", size, swarmVersion)
}

func findRow(rows []measuredRow, name string) measuredRow {
	if i := slices.IndexFunc(rows, func(m measuredRow) bool { return m.name == name }); i >= 0 {
		return rows[i]
	}
	return measuredRow{}
}

func (p *commandReport) add(r commandRow, costs map[commandInterface]commandCost, err error) {
	if err != nil {
		p.failed = append(p.failed, fmt.Sprintf("%s (N = %d)", r.name, p.size))
		fmt.Fprintf(p.out, "%s: failed: %v\n", r.name, err)
		return
	}
	isFar := r.kind == fromAfar
	if len(p.rows) == 0 || isFar != (p.rows[len(p.rows)-1].kind == fromAfar) {
		p.printHeading(isFar)
	}
	m := measuredRow{r, costs}
	p.rows = append(p.rows, m)
	p.printLine(m.name, p.cell(m, ownCLI), p.cell(m, dockerOnOwn), p.cell(m, dockerOnSwarm))
	baseline := findRow(p.rows, r.baseline)
	for _, via := range r.through {
		if base, ok := baseline.costs[via]; ok {
			fmt.Fprintf(p.out, "  %s against %q: %.2f × the CPU time, %.2f × the time\n",
				via, r.baseline, m.against(via, baseline, via), costs[via].Seconds/base.Seconds)
		}
	}
}

func (p *commandReport) printLine(name, own, docker, swarm string) {
	fmt.Fprintln(p.out, strings.TrimRight(fmt.Sprintf(commandLine, name, own, docker, swarm), " \n"))
}

// printHeading names the columns. "ratio" compares with Swarm, and "grown" with the first size.
func (p *commandReport) printHeading(isFar bool) {
	heading := func(ratio string) string {
		if isFar {
			return fmt.Sprintf(farCell, "round trips", "", "s", ratio, "grown")
		}
		return fmt.Sprintf(nearCell, "CPU ms", "calls", "kB", "s", ratio, "grown")
	}
	fmt.Fprintln(p.out)
	p.printLine("", ownCLI.String(), dockerOnOwn.String(), dockerOnSwarm.String())
	p.printLine("", heading("ratio"), heading("ratio"), heading(""))
}

func (p *commandReport) cell(m measuredRow, via commandInterface) string {
	c, ok := m.costs[via]
	if !ok {
		return ""
	}
	var ratio string
	if via != dockerOnSwarm {
		ratio = formatRatio(m.againstSwarm(via))
	}
	grown := formatRatio(m.against(via, findRow(p.first, m.name), via))
	seconds := fmt.Sprintf("%.2f", c.Seconds)
	if m.kind == fromAfar {
		return fmt.Sprintf(farCell, fmt.Sprintf("%.0f", m.figure(c)), "", seconds, ratio, grown)
	}
	cpu := fmt.Sprintf("%.0f+%.0f", 1e3*c.CPU, 1e3*c.daemons)
	return fmt.Sprintf(nearCell, cpu, fmt.Sprint(c.Calls), fmt.Sprintf("%.1f", float64(c.Bytes)/1e3), seconds, ratio, grown)
}

func formatRatio(ratio float64) string {
	if ratio == 0 {
		return ""
	}
	return fmt.Sprintf("%.2f", ratio)
}

// summarize prints the worst and the typical ratios to Swarm of this size.
func (p *commandReport) summarize() {
	for _, via := range ownDaemon {
		var near, far []measuredRow
		for _, m := range p.rows {
			switch {
			case m.againstSwarm(via) == 0:
			case m.kind == fromAfar:
				far = append(far, m)
			default:
				near = append(near, m)
			}
		}
		p.rank("CPU time", via, near)
		p.rank("round trips", via, far)
	}
}

// rank prints all rows that miss the goal, at least the worst few, and those around the median.
func (p *commandReport) rank(what string, via commandInterface, rows []measuredRow) {
	if len(rows) == 0 {
		return
	}
	slices.SortFunc(rows, func(a, b measuredRow) int { return cmp.Compare(b.againstSwarm(via), a.againstSwarm(via)) })
	var all sample
	above := 0
	for _, m := range rows {
		all = append(all, m.againstSwarm(via))
		if m.againstSwarm(via) > commandGoal {
			above++
		}
	}
	fmt.Fprintf(p.out, "\nN = %d, %s, %s against Swarm: the median is %.2f ×, and %d of %d rows are above %.1f ×\n",
		p.size, via, what, all.median(), above, len(rows), commandGoal)
	for i := range min(max(above, worstRows), len(rows)) {
		fmt.Fprintf(p.out, "  worst   %6.2f ×  %s\n", all[i], rows[i].name)
	}
	if len(rows) <= worstRows {
		return
	}
	first := (len(rows) - typicalRows) / 2
	for i := first; i < first+typicalRows; i++ {
		fmt.Fprintf(p.out, "  typical %6.2f ×  %s\n", all[i], rows[i].name)
	}
}
