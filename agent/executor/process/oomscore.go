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
	// leastOOMScore is above that of containerd's shims, which add 1 to containerd's.
	leastOOMScore = 2
)

// defaultOOMScore returns the score for a workload that has reserved some bytes of memory.
//
// The kernel adds a score to a process's use of memory, in thousandths of the host's. So with the reservation taken off
// the highest score, it kills the process that exceeds its reservation most. The score is never below the daemon's,
// because only raising it needs no privilege.
func defaultOOMScore(reserved uint64) int {
	var host unix.Sysinfo_t
	_ = unix.Sysinfo(&host) // it fails only for a bad pointer
	share := min(1, float64(reserved)/(float64(host.Totalram)*float64(host.Unit)))
	score := mostOOMScore - int(math.Ceil(mostOOMScore*share))
	return min(max(score, leastOOMScore, ownOOMScore()+1), mostOOMScore)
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
