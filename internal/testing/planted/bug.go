package main

import (
	"fmt"
	"slices"
	"strings"
)

// Bug is a plausible mistake in the code.
type Bug struct {
	Name string
	File string // relative to the root of the module
	// Old is the text in File that New replaces. The bug is stale unless File contains Old exactly once.
	Old, New string
	Test     Test
	// Why is a sentence about the consequence of the bug.
	Why string
}

// Test is the test that must fail: go test PKG -run RUN.
type Test struct{ Pkg, Run string }

func (t Test) String() string { return fmt.Sprintf("go test ./%s -run '%s'", t.Pkg, t.Run) }

func bugs() []Bug {
	return slices.Concat(logBugs(), raftBugs(), stateBugs(), plannerBugs(), gossipBugs(), dataPathBugs(), dnsBugs(),
		hostAccessBugs(), sidecarBugs(), lanBugs(),
		busyBugs(), replacingBugs(), outcomeBugs(), routedBugs(),
		agentBugs(), simulationBugs(),
		volumeBugs(), boundBugs(), historyBugs(), ipvsBugs(), kernelBugs(), findingsBugs(), captureBugs(),
		moveBugs(), taskLogBugs(), flowBugs(), guardBugs(), imageBugs(), lineBugs())
}

// plant returns the source with the bug.
func (b Bug) plant(source string) (string, error) {
	if n := strings.Count(source, b.Old); n != 1 {
		return "", fmt.Errorf("the text that it replaces is %d times in %s", n, b.File)
	}
	return strings.Replace(source, b.Old, b.New, 1), nil
}
