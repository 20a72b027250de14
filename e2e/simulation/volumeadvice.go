package simulation

import (
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/manager/orchestrator"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

var (
	advisedCommand = regexp.MustCompile("`swarmnet ([^`]*)`")
	advisedRelease = regexp.MustCompile(`^service release (--stop )?(?:--node (\S+) )?(\S+)\.(\d)$`)
	// passingRefusal matches the refusals of a move that end by themselves.
	passingRefusal = regexp.MustCompile(`try again|wait until|shutting down|a service uses another`)
)

// advice returns the messages of `service ps` that name a command.
func (s *schedule) advice() (messages []string) {
	truth := s.group.truth()
	for v := range truth.Services() {
		for _, p := range orchestrator.StatusIn(truth, v).Problems {
			if !v.Removing && advisedCommand.MatchString(p.Reason) {
				messages = append(messages, p.Reason)
			}
		}
	}
	return messages
}

// followAdvice runs one of the commands that a waiting slot advises. It reports whether there is one.
func (s *schedule) followAdvice() bool {
	before := s.advice()
	s.run(time.Second) // the message of a moment may be outdated at once
	isNew := func(m string) bool { return !slices.Contains(before, m) }
	lasting := slices.DeleteFunc(s.advice(), isNew)
	if len(lasting) == 0 || s.group.leader == nil || s.group.planning {
		return false
	}
	message := lasting[s.rnd.IntN(len(lasting))]
	commands := advisedCommand.FindAllStringSubmatch(message, -1)
	command := commands[s.rnd.IntN(len(commands))][1]
	if s.model == nil { // those schedules expect a slot to stay on its node until it is released
		command = commands[len(commands)-1][1]
	}
	s.note("%s, as advised in: %s", command, message)
	s.runUntilAccepted(command, message)
	return true
}

// runUntilAccepted runs an advised command. If the refusal may pass, the user tries again for as long as the advice
// stands. No new fault begins meanwhile, so the cluster becomes calm, and then the command must succeed.
func (s *schedule) runUntilAccepted(command, advice string) {
	const pause, calmAfter = 2 * time.Second, 3 * time.Minute // all outages have ended by then
	for waited := time.Duration(0); slices.Contains(s.advice(), advice); waited += pause {
		if s.group.leader != nil && !s.group.planning {
			outdated := s.group.readinessChanged()
			err := s.runOrCancel(command, advice)
			if err == nil {
				return
			}
			s.note("  it is refused: %v", err)
			mayPass := outdated || passingRefusal.MatchString(err.Error())
			if !mayPass || waited >= calmAfter {
				s.fail("%s is refused after %v: %v", command, waited, err)
				return
			}
		} else if waited >= 2*calmAfter {
			s.fail("the managers are not ready for %s after %v", command, waited)
			return
		}
		s.run(pause)
	}
	s.note("  the advice is withdrawn")
}

// runOrCancel runs a command. If that cannot resume a move, whose obstacle may last, it takes the advice to cancel it.
func (s *schedule) runOrCancel(command, advice string) error {
	err := s.runAdvised(command)
	if err != nil && strings.Contains(advice, "cancel it with") {
		commands := advisedCommand.FindAllStringSubmatch(advice, -1)
		return s.runAdvised(commands[len(commands)-1][1])
	}
	return err
}

// readinessChanged reports whether a node has come or gone since the plan that has written the advice.
func (g *group) readinessChanged() bool {
	for now := range g.truth().Nodes() {
		if then, _ := g.plannedFrom.Node(now.ID); then.Status.State != now.Status.State {
			return true
		}
	}
	return false
}

func (s *schedule) runAdvised(command string) error {
	api, ctx := s.api()
	if words := advisedRelease.FindStringSubmatch(command); words != nil {
		answer, err := api.ReleaseSlot(ctx, &pb.ReleaseSlotRequest{
			Stop: words[1] != "", Node: words[2], Service: words[3], Slot: uint32(words[4][0] - '0'),
		})
		s.succeeds(answer, nil)
		delete(s.data.homes, words[3]+"."+words[4])
		return err
	}
	words := strings.Fields(command)
	named, _ := s.group.truth().FindNode(words[len(words)-1])
	if n := s.byID[named.ID]; n == nil || n.id != named.ID { // its host is just joining again
		return nil
	}
	switch words[1] {
	case "move":
		return s.move(words[2], s.byID[named.ID], false)
	case "forget":
		_, err := api.ForgetVolume(ctx, &pb.ForgetVolumeRequest{Name: words[2], Node: words[3]})
		s.forgotten(s.byID[named.ID], words[2])
		return err
	}
	return errors.New("the simulation has no such command")
}
