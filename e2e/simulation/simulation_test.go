package simulation

import (
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/seeds"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// failedOnce are seeds that found these bugs with the simulation's version of that time.
var failedOnce = []uint64{
	44,  // a task that ended while no manager answered stayed in names and load balancers
	63,  // a new leader gave up a node whose session had ended long before, while there was no leader
	89,  // a daemon that started in a small partition never considered unreachable nodes dead
	104, // a published port led to a task that had just ended
	108, // a node that had been unreachable stopped a task while its own ports still led to it

	225635296, // the model of memberlist began its detection again when an unreachable node lost its power
	997561466, // a node booted 3 s after the heal, and the judge did not wait until it had joined the gossip
}

// enough is the number of failed seeds after which no further ones are started.
const enough = 3

// few is the number of seeds for planted bugs. -short runs a fifth of them.
const few = 40

// TestCutAndHeal shows that after any partitions, changes and failures, every node applies the managers' state. The
// conditions in check.go hold all the time.
func TestCutAndHeal(t *testing.T) { inTwoParts(t, Run, few, failedOnce) }

// TestNodesFollowTheGossipTables shows that the conditions in tablechecks.go hold while single links are cut.
func TestNodesFollowTheGossipTables(t *testing.T) {
	inTwoParts(t, RunWithCutLinks, few/4, []uint64{
		7,   // followers dropped a hidden task, and led given-up clients to successors that could not reply
		107, // a published port led to a successor that could not reach a hidden task
		123, // after a restore, a restarted node preferred tasks that had ended to one on a disconnected node
		130, // after a restore, a restarted node preferred tasks that had ended to a given-up one that served

		116031, // a task was hidden on only one of its networks
		116045, // the judge missed that a user had dropped a policy just before the service's removal
		117207, // a task on a drained node was told to stop, and its successor waited for it
		117241, // a node was drained before the managers noticed its loss, so the other follower dropped its task

		811600003, // a lost pull counted as a slow page, so the next lost one stalled a download for 13 s
		811600223, // the same
		832922695, // the judge gave a follower 1 s for news, although three pulls of its download were lost

		590504884, // a node lost a batch, three pulls and two repairs, and the judge did not wait for the third
		710000049, // a restore brought back a removed service, and the judge did not wait for the kernel's pass
		710000157, // a restarted node did not use a service's last task, because that was given up and its row was late
	})
}

// TestDataIsSafe shows that the conditions of dataChecks hold through outages, updates, drains and restores.
func TestDataIsSafe(t *testing.T) {
	inTwoParts(t, RunWithData, few/2, []uint64{
		239, // a daemon that had restarted while a task was preparing never reported it as ready
	})
}

func TestPlannedWorkKeepsQuorums(t *testing.T) {
	inTwoParts(t, RunWithMembers, few/4, []uint64{
		186249347, 186249542, // a pause kept the oldest of a slot's three versions, and stopped the healthy task

		658611363, // after a rollback, the last release equalled that of two sick tasks, which were rightly kept
	})
}

func TestNoRunStartsTwice(t *testing.T) {
	inTwoParts(t, RunWithRuns, few/4, []uint64{
		270254, // a fenced task that had no node in the backup started right after the restore
	})
}

func TestHalfBrokenManagersAreSafe(t *testing.T) { inTwoParts(t, RunHalfBroken, few/2, nil) }

func TestAHungDaemonCostsOtherNodesNoTask(t *testing.T) { inTwoParts(t, RunWithHungDaemons, few, nil) }

func TestRestoresAreSafe(t *testing.T) {
	inTwoParts(t, RunWithRestores, few/2, []uint64{
		832922765, // the modelled user did not follow the advice, when a new volume would have split the replicas
		270214,    // the model took replicas that share a volume for replicas with separate volumes
		270261,    // an activation asked for a volume, whose import then went to another replica
		31556101,  // a job that waited for a removed node's data joined the empty volume of a new replica
		31556213,  // a node started a task that a restore had taken from it
		31556245,  // an activation replaced only the separate volume of a released reader
		31556388,  // a prune deleted the volume for a rollback while its disk was not mounted
		31556568,  // a rollback waited for a missing volume, and named no way out
		31556747,  // a volume counted as unused, because its writer was updated before it had reported its start
		31557216,  // an activation claimed a reader's second volume, which was on another node
		31556972,  // a release took a replica along, and did not name its volume on a third node
		31556983,  // after a restore, a node's own missing report hid that of the node with the data
		31557444,  // an activation awaited a second volume, whose activation did not include the first

		590504938, // the model ignored the restore of a lost volume, because a removed service had had separate ones
		997561506, // the advice for a lost task ignored the volumes of the next one, and its release was refused
	})
}

func TestMovesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithMoves, few/2, []uint64{
		4817,  // readers took an empty volume from each other, however often they were released
		6432,  // a release that had found no node for long took along data that had joined its group since
		10932, // a disk was missing just after a move, before its node had stored the decision
		12376, // an update waited for a slot, and the status did not say so

		201423, // a waiting reader started empty when the last writer was removed
		201647, // a restore repeated a release that was pending in its backup
		202811, // a sandbox got no warning while a restored reader had yet to follow its volume
		303623, // a release to the last copy of a volume parted a reader from its writer

		5550981, // the advised moves went round in a circle, because they took a namesake along
		5551122, // a reader was released twice, while its writers stayed
	})
}

// TestVolumesAreSafe shows that the conditions of volumeModel hold through random commands of users, and outages.
func TestVolumesAreSafe(t *testing.T) {
	inTwoParts(t, RunWithVolumes, few/2, []uint64{
		// Planted bugs need these situations. If the schedules change, `make planted NAME=volume` asks for new seeds.
		36,  // a reader runs on a copy that becomes outdated
		249, // a prune meets a database that is scaled to 0

		31556180, // after a restore, the source of a move reported first, and its target stayed outdated

		642388333, // after a restore, new replicas missed the data of an absent node, without a warning
		659038937, // a node was down in the backup, and had got data since
	})
}

type simulate func(seed uint64) (failures, trace []string)

// inTwoParts runs the seeds in known and the first few, and then the others unless the test is short.
func inTwoParts(t *testing.T, f simulate, few int, known []uint64) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a run keeps little memory for long
	if testenv.Quick() {
		few /= 5
	}
	run := seeds.Take(t, 300)
	few = min(few, len(run))
	t.Run("first", func(t *testing.T) { all(t, f, slices.Concat(known, run[:few])) })
	if !testenv.Quick() {
		t.Run("others", func(t *testing.T) { all(t, f, run[few:]) })
	}
}

// all runs the seeds. It runs as many at a time as there are processors.
func all(t *testing.T, f simulate, run []uint64) {
	next := make(chan uint64)
	var wg sync.WaitGroup
	var failed atomic.Int32
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for seed := range next {
				if failures, trace := f(seed); len(failures) > 0 {
					failed.Add(1)
					t.Errorf("seed %d:\n%s\nwhat was done:\n%s", seed, strings.Join(failures, "\n"), strings.Join(trace, "\n"))
				}
			}
		})
	}
	for _, seed := range run {
		if failed.Load() < enough {
			next <- seed
		}
	}
	close(next)
	wg.Wait()
}

// A run depends only on its seed.
func TestSameSeedSameRun(t *testing.T) {
	run := func(seed uint64) (hash uint64, trace string) {
		w := schedule{World: New(seed, 4).withTables()}
		w.World.run(5e9)
		w.user(w.network("app"))
		w.World.run(1e9)
		w.user(w.create("web"))
		w.cuts()
		return w.group.truth().Hash(), strings.Join(w.trace, "\n")
	}
	hash, trace := run(7)
	again, same := run(7)
	if hash != again || trace != same {
		t.Errorf("seed 7 gave two runs: states %x and %x\n%s\nand\n%s", hash, again, trace, same)
	}
	if other, _ := run(8); other == hash {
		t.Error("seeds 7 and 8 gave one run")
	}
}
