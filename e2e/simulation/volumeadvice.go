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
func (d *driver) advice() (messages []string) {
	truth := d.truth()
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
func (d *driver) followAdvice() bool {
	before := d.advice()
	if len(before) == 0 {
		return false
	}
	d.run(time.Second) // the message of a moment may be outdated at once
	isNew := func(m string) bool { return !slices.Contains(before, m) }
	lasting := slices.DeleteFunc(d.advice(), isNew)
	if len(lasting) == 0 || d.leader() == nil {
		return false
	}
	message := lasting[pick(d, "message", 0, 1, 2, 3, 4, 5)%len(lasting)]
	options := filter(strings.Split(message, "; "), advisedCommand.MatchString)
	var commands []string
	for _, found := range advisedCommand.FindAllStringSubmatch(options[pick(d, "option", 0, 1)%len(options)], -1) {
		commands = append(commands, found[1])
	}
	if !strings.Contains(message, "` and then `") { // they are alternatives
		commands = commands[:1]
	}
	d.data.hasInterventions = true
	d.note("  %s, as advised in: %s", commands, message)
	d.runUntilAccepted(commands, message)
	return true
}

// runUntilAccepted runs advised commands. In a cluster without recent faults, they must succeed. Only if the refusal says
// that it will pass, the user tries again for as long as the advice stands.
func (d *driver) runUntilAccepted(commands []string, advice string) {
	const pause, patience = 2 * time.Second, time.Minute
	for waited := time.Duration(0); slices.Contains(d.advice(), advice); waited += pause {
		wasCalm := d.calmFor() > healWithin
		var err error
		for err == nil && len(commands) > 0 {
			err = d.runOrCancel(commands[0], advice)
			if err == nil {
				commands = commands[1:]
			}
		}
		if err == nil || !wasCalm {
			return
		}
		d.run(pause)
		mayPass := passingRefusal.MatchString(err.Error()) && waited < patience
		if !mayPass && slices.Contains(d.advice(), advice) {
			d.abort("%s is refused after %v: %v", commands[0], waited, err)
		}
	}
}

// runOrCancel runs a command. If that cannot resume a move, whose obstacle may last, it takes the advice to cancel it.
func (d *driver) runOrCancel(command, advice string) error {
	err := d.runAdvised(command)
	// After a restore, a service that the backup lacks may have left newer data on another node.
	words := strings.Fields(command)
	startsEmpty := err == nil && words[1] == "forget" && strings.Contains(advice, command+"` lets it start empty")
	if startsEmpty && d.model.wasRestored && d.model.usedByService(words[2]) {
		d.model.release(words[2], "")
	}
	if err != nil && strings.Contains(advice, "cancel it with") {
		commands := advisedCommand.FindAllStringSubmatch(advice, -1)
		return d.runAdvised(commands[len(commands)-1][1])
	}
	return err
}

func (d *driver) runAdvised(command string) error {
	if words := advisedRelease.FindStringSubmatch(command); words != nil {
		answer, err := d.api.ReleaseSlot(d.ctx, &pb.ReleaseSlotRequest{
			Stop: words[1] != "", Node: words[2], Service: words[3], Slot: uint32(words[4][0] - '0'),
		})
		d.succeeds(answer, nil)
		if err == nil {
			d.data.release(words[3] + "." + words[4])
		}
		return err
	}
	words := strings.Fields(command)
	named, _ := d.truth().FindNode(words[len(words)-1])
	n := d.byID[named.ID]
	if n == nil || n.id != named.ID { // its host is just joining again
		return nil
	}
	switch words[1] {
	case "move":
		if !isShared(words[2]) {
			d.data.forgetHomes(words[2])
		}
		return d.move(words[2], n, false)
	case "forget":
		_, err := d.api.ForgetVolume(d.ctx, &pb.ForgetVolumeRequest{Name: words[2], Node: words[3]})
		d.giveUpData(n, words[2])
		return err
	}
	return errors.New("the simulation has no such command")
}
