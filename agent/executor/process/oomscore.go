package process

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	oomScoreFile = "/proc/self/oom_score_adj"
	mostOOMScore = 1000
	// oomMargin keeps workloads above containerd's shims, which add 1 to containerd's score.
	oomMargin = 2
)

// defaultOOMScore returns the score for a workload that has reserved some bytes of memory.
//
// The kernel adds a score to a process's use of memory, in thousandths of the host's. So with the reservation taken
// off, it kills the process that exceeds its reservation most.
func defaultOOMScore(reserved uint64) int {
	var host unix.Sysinfo_t
	_ = unix.Sysinfo(&host) // it fails only for a bad pointer
	return oomScore(float64(reserved)/(float64(host.Totalram)*float64(host.Unit)), ownOOMScore())
}

// oomScore stays above the daemon's score, because only raising one needs no privilege. It counts down from the usual 0
// if that leaves room, as under the systemd unit, and otherwise from the highest score.
func oomScore(share float64, daemon int) int {
	credit := int(math.Ceil(mostOOMScore * min(share, 1)))
	if daemon < 0 {
		return max(-credit, daemon+oomMargin)
	}
	return min(max(mostOOMScore-credit, daemon+oomMargin), mostOOMScore)
}

func ownOOMScore() int {
	text, _ := os.ReadFile(oomScoreFile) // 0 is the usual score
	score, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return score
}

func setOOMScore(score int) error {
	if err := os.WriteFile(oomScoreFile, []byte(strconv.Itoa(score)), 0); err != nil {
		return fmt.Errorf("cannot set the OOM score %d: %w", score, errors.Unwrap(err))
	}
	return nil
}

// takeOOMScore gives this process the workload's score. A workload that has asked for none also runs without.
func (c confinement) takeOOMScore() error {
	if c.OOMScoreAdj != 0 {
		return setOOMScore(c.OOMScoreAdj)
	}
	_ = setOOMScore(c.DefaultOOMScore)
	return nil
}
