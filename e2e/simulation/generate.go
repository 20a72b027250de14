package simulation

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A topic is a kind of services with the commands of their users. Tasks have theirs in a variable.
type topic string

const (
	stateless topic = "stateless"
	chains    topic = "chains"  // stateless services that call each other, on nodes without a session
	data      topic = "data"    // the services of data.go, whose slots stay with their data
	sharing   topic = "sharing" // the services that volumeModel judges
	members   topic = "members" // replicated databases
	runs      topic = "runs"
	networks  topic = "networks"
	objects   topic = "objects"
	faults    topic = "faults"
)

// action is a command of a user, or a fault.
type action struct {
	name   string
	topic  topic
	weight int // how often it is drawn, on average; 0 if it only opens its topic
	do     func(*driver)
}

var actions = []action{
	{"create", stateless, 3, (*driver).createStateless},
	{"update", stateless, 6, (*driver).updateStateless},
	{"scale", stateless, 4, (*driver).scaleStateless},
	{"remove", stateless, 1, (*driver).removeStateless},
	{"roll-back", stateless, 2, (*driver).rollBackStateless},
	{"policy", stateless, 3, (*driver).changePolicy},
	{"take-port", stateless, 4, (*driver).takePort},
	{"rebalance", stateless, 1, (*driver).rebalance},

	{"create-chain", chains, 0, (*driver).createChain},
	{"lose-sessions", chains, 1, (*driver).loseSessions},
	{"policy-at-rest", chains, 1, func(d *driver) { d.changePolicy(); d.rest() }},

	{"change-network", networks, 12, (*driver).changeNetwork},
	{"replace-network", networks, 1, (*driver).replaceNetwork},
	{"change-subnets", networks, 1, (*driver).changeSubnets},

	{"create-data", data, 0, (*driver).createDataServices},
	{"update-data", data, 10, (*driver).updateData},
	{"release-data", data, 1, (*driver).releaseData},
	{"lose-writer", data, 4, (*driver).loseWriter},
	{"run", runs, 20, (*driver).startRun},

	{"create-members", members, 0, (*driver).createMembers},
	{"roll-out", members, 12, (*driver).rollOutRelease},
	{"roll-back-members", members, 3, (*driver).rollBackMembers},
	{"sicken", members, 3, (*driver).sicken},

	{"deploy-reader-first", sharing, 0, (*driver).deployReaderFirst},
	{"deploy", sharing, 5, (*driver).deploy},
	{"edit", sharing, 12, (*driver).edit},
	{"follow-advice", sharing, 5, func(d *driver) { d.followAdvice() }},
	{"prune", sharing, 4, (*driver).pruneAll},
	{"sandbox", sharing, 2, (*driver).runSandbox},
	{"import", sharing, 2, (*driver).importBackup},
	{"activate", sharing, 4, (*driver).importAndActivate},
	{"switch-volume", sharing, 2, (*driver).switchAndRollBack},
	{"force-remove", sharing, 1, func(d *driver) { d.forceRemove(d.someVolume()) }},
	{"move", sharing, 6, (*driver).moveVolume},
	{"boot-without-disk", sharing, 2, (*driver).bootWithoutDisk},
	{"replace-host", sharing, 1, (*driver).replaceHost},
	{"change-driver", sharing, 2, (*driver).changeDriver},
	{"release", sharing, 4, (*driver).releaseShared},
	{"availability", sharing, 2, (*driver).changeAvailability},
	{"restore", sharing, 2, (*driver).restore},

	{"secret", objects, 2, (*driver).changeSecret},
	{"floating", objects, 2, (*driver).changeFloating},
	{"token", objects, 1, (*driver).changeTokens},
	{"admin-cert", objects, 1, (*driver).changeAdminCerts},
	{"rotate-root", objects, 1, (*driver).rotateRoot},
	{"tag", objects, 1, (*driver).changeTag},
	{"attach", objects, 2, (*driver).attachSandbox},
	{"inspect", objects, 3, (*driver).inspect},

	{"availability", faults, 6, (*driver).changeAvailability},
	{"role", faults, 1, (*driver).changeRole},
	{"rejoin", faults, 1, (*driver).rejoinWorker},
	{"upgrade", faults, 1, (*driver).upgrade},
	{"back-up", faults, 2, (*driver).backUp},
	{"restore", faults, 1, (*driver).restore},
	{"kill-task", faults, 5, (*driver).killTask},
	{"stop-daemon", faults, 4, (*driver).stopDaemon},
	{"hang-daemon", faults, 2, (*driver).hangDaemon},
	{"power-off", faults, 3, (*driver).cutPower},
	{"isolate", faults, 4, (*driver).isolate},
	{"split", faults, 1, (*driver).split},
	{"cut-link", faults, 1, (*driver).cutLink},
	{"cut-from-managers", faults, 2, (*driver).cutFromManagers},
	{"block", faults, 2, (*driver).block},
	{"slow-disks", faults, 2, (*driver).slowDisks},
	{"hang-disk", faults, 1, (*driver).hangDisk},
	{"fill-disk", faults, 1, (*driver).fillDisk},
	{"step-clock", faults, 2, (*driver).stepClock},
	{"race", faults, 2, (*driver).race},
	{"wait", faults, 2, (*driver).wait},
	{"settle", faults, 0, (*driver).settleFirst},
}

func actionNamed(name string) *action {
	if i := slices.IndexFunc(actions, func(a action) bool { return a.name == name }); i >= 0 {
		return &actions[i]
	}
	return nil
}

// openings has the steps that give a topic something to work on.
var openings = map[topic][]string{
	stateless: {"create", "create", "create", "create"},
	chains:    {"create", "create-chain", "settle", "lose-sessions", "policy-at-rest", "policy-at-rest"},
	networks:  {"create", "create"},
	objects:   {"create"},
	data:      {"create-data"},
	runs:      {"create-data"},
	members:   {"create-members", "create-members"},
	sharing:   {"deploy-reader-first", "deploy", "deploy", "deploy"},
}

func oneOf[T any](rnd *rand.Rand, choices ...T) T { return choices[rnd.IntN(len(choices))] }

const drawnSteps = 36

// drawActions returns the actions of a seed, and the longest pause between them. Each seed has its own topics, and leaves
// out some actions and prefers others, because a rare bug needs much of a few things ("swarm testing").
func drawActions(rnd *rand.Rand) (names []string, pace time.Duration) {
	topics := []topic{faults}
	for len(topics) == 1 || rnd.IntN(4) == 0 {
		t := oneOf(rnd, stateless, chains, networks, data, data, runs, members, sharing, sharing, sharing, sharing, objects)
		topics = append(topics, t)
		names = append(names, openings[t]...)
	}
	var commands, mishaps []string
	for _, a := range actions {
		copies := slices.Repeat([]string{a.name}, a.weight*oneOf(rnd, 0, 1, 1, 3))
		switch {
		case a.topic == faults && rnd.IntN(3) > 0:
			mishaps = append(mishaps, copies...)
		case a.topic != faults && slices.Contains(topics, a.topic):
			commands = append(commands, copies...)
		}
	}
	names = append(names, "settle")
	mishapShare := oneOf(rnd, 0.1, 0.1, 0.2, 0.35, 0.35, 0.8)
	for range drawnSteps {
		urn := commands
		if len(urn) == 0 || rnd.Float64() < mishapShare {
			urn = mishaps
		}
		if len(urn) > 0 {
			names = append(names, oneOf(rnd, urn...))
		}
	}
	return names, oneOf(rnd, time.Second, 2*time.Second, 4*time.Second, 6*time.Second)
}
