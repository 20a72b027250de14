package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// The real clients run on the simulation, and the workloads say whether each exit status was true:
//
//   - exitstack_test.go draws a stack and its releases,
//   - exitstory_test.go draws the commands and the outages, and advances the time,
//   - exitcommands_test.go runs the commands as the command line does,
//   - exitconn_test.go carries their requests to the managers,
//   - exitrules_test.go has the rules, and exitslots_test.go asks the workloads.

func TestExitStatusesAreTrue(t *testing.T) {
	count := 100
	if testenv.Quick() {
		count = 4
	}
	tellStories(t, fullStories, seeds.Take(t, count))
}

// These seeds have failed. A story draws its commands from its own source, so product changes hardly affect them.
func TestExitStatusesThatWereWrong(t *testing.T) {
	tellStories(t, fullStories, []uint64{
		// These catch three bugs in the definition of done. If the stories change, look for new seeds.
		5,  // every exit with 0 is a success
		13, // an old task is done
		32, // an unhealthy task is done

		25, // a server with the policy on-failure exited with 0, and its deploy gave 0

		92,   // a deploy counted the task of a lost node that the managers awaited, and did not say so
		137,  // finished work counted as a failure, because the new leader's clock was behind
		186,  // a drain kept a global task for five minutes, while periodic work waited for its next round
		861,  // a deploy of a failing global service waited for the task of a node that was down
		1105, // a drain gave up on an unhealthy task, although its successor was still pulling

		9300971, // a rollout back to an earlier spec kept a task that had never got its image, and had no restarts
		9301906, // the judge forgot that failed pulls use up attempts

		590504713, // a scale waited for the next pull of an image, which was a restart delay of a day away
		658611270, // the judge expected the managers to give up a lost node before their timeouts had passed
		483745128, // stack rm waited for the grace period of a task whose node had failed since, and did not name that
		794694219, // a rollback to the tasks of a paused update retried nothing, and failed with the old error
	})
	tellStories(t, basicStories, []uint64{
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

		9100131, // an update waited for the restart delay of a task that a paused rollback had left with its spec
		9200639, // the silence of a lost node counted as the verify period of its task
	})
}

func TestSameSeedSameExitStatuses(t *testing.T) {
	for _, seed := range seeds.Take(t, 2) {
		trace := func() []string { return tellStory(t, fullStories, seed).trace }
		if difference, ok := isRepeated(func() (_, _ []string) { return trace(), trace() }); !ok {
			t.Errorf("seed %d gave two runs:\n%s", seed, difference)
		}
	}
}

func tellStories(t *testing.T, kind storyKind, seeds []uint64) {
	for _, seed := range seeds {
		if s := tellStory(t, kind, seed); len(s.failures) > 0 {
			t.Errorf("seed %d: %s\nwhat was done:\n%s", seed, strings.Join(s.failures, "\n"), strings.Join(s.trace, "\n"))
		}
	}
}

func tellStory(t *testing.T, kind storyKind, seed uint64) (s *story) {
	settings := defaultSettings()
	settings.tables, settings.latency = false, 5*time.Millisecond
	if seed%3 == 2 {
		settings.skew = time.Hour
	}
	simulate(t, seed, settings, func(w *World) {
		s = newStory(w, t.TempDir(), kind)
		s.tell()
	})
	s.note("the state's hash is %x", s.truth().Hash())
	return s
}
