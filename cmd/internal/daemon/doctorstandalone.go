package daemon

import (
	"fmt"
	"time"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/model"
)

const (
	// A container keeps restarting if it has had crashLoopRestarts restarts, and has run for less than crashLoopRunTime
	// since.
	crashLoopRestarts = 3
	crashLoopRunTime  = 10 * time.Second
	// maxStandaloneNotes limits the notes of one node.
	maxStandaloneNotes = 10
)

// standaloneFindings returns a note for each standalone container that is unhealthy or keeps restarting. The managers
// know of neither problem.
func (d *daemon) standaloneFindings(now time.Time) (out []doctor.Finding) {
	d.mu.Lock()
	a := d.agent
	d.mu.Unlock()
	if a == nil {
		return nil
	}
	program := "swarmnet"
	if d.currentMember() != nil { // the note may be read on a manager, in a health report
		program += " --node " + d.cfg.Hostname
	}
	for _, sb := range allSandboxes(a) {
		if problem := describeProblem(sb, now); problem != "" && sb.ServiceID == "" && len(out) < maxStandaloneNotes {
			out = append(out, doctor.Finding{
				Check: "standalone", Verdict: doctor.Note, Found: sb.Spec.Name + " " + problem,
				Cure: fmt.Sprintf("see `%s logs %s`", program, sb.Spec.Name),
			})
		}
	}
	return out
}

// describeProblem returns the end of a sentence about a sandbox that keeps restarting or is unhealthy, or "".
func describeProblem(sb model.Sandbox, now time.Time) string {
	running := sb.State == model.SandboxRunning
	justStarted := running && now.Sub(sb.Started) < crashLoopRunTime
	switch {
	case sb.Restarts >= crashLoopRestarts && (justStarted || sb.State == model.SandboxRestarting):
		return fmt.Sprintf("keeps restarting: %d times so far", sb.Restarts)
	case running && sb.Status.Health == model.Unhealthy:
		return "is unhealthy"
	}
	return ""
}
