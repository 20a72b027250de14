package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
)

// The real clients run on the simulation, and the workloads say whether each exit status was true:
//
//   - exitstack_test.go draws a stack and its releases,
//   - exitstory_test.go draws the commands and the outages, and advances the time,
//   - exitcommands_test.go runs the commands as the command line does,
//   - exitconn_test.go carries their requests to the managers,
//   - exitrules_test.go has the rules, and exitslots_test.go asks the workloads.

func TestExitStatusesAreTrue(t *testing.T) {
	inTwoParts(t, withClients(t), few/2, []uint64{
		145,  // a global job waited for a lost node, and did not name it
		62,   // an old task that stopped slowly hid the crash of its successor
		82,   // scaling a crash loop down gave 0
		263,  // a crash loop seemed verified, because the new leader's clock was behind
		172,  // a paused update was not retried, although its task had attempts left
		155,  // deploys failed for the restart delay after an outage of the registry
		193,  // a rollback of periodic work waited for the next round
		1049, // client.Wait timed out on a crashing job, and gave no reason
		1287, // a drain waited for the restart delay of a crashed successor
		824,  // a drain waited for the restart delay of another slot, and did not name it
		3144, // stack rm failed during an election
		2120, // an update of a global service waited for a drain, and did not say so
		2580, // a deploy that only scaled failed with the error of a pause from which all slots had recovered
		2597, // a new version inherited the restart delay of the old, and an earlier success counted for it
	})
}

func TestSameSeedSameExitStatuses(t *testing.T) {
	run := withClients(t)
	for _, seed := range seeds.Take(t, 4) {
		_, first := run(seed)
		_, second := run(seed)
		if !slices.Equal(first, second) {
			t.Errorf("seed %d gave two runs:\n%s\nand\n%s", seed, strings.Join(first, "\n"), strings.Join(second, "\n"))
		}
	}
}

// withClients runs each seed in a bubble, because clients have goroutines and read the clock.
func withClients(t *testing.T) simulate {
	dir := t.TempDir()
	return func(seed uint64) (failures, trace []string) {
		synctest.Test(t, func(*testing.T) {
			s := newStory(seed, dir)
			s.tell()
			failures = s.failures
			trace = append(s.trace, fmt.Sprintf("the state's hash is %x", s.group.truth().Hash()))
		})
		return failures, trace
	}
}
