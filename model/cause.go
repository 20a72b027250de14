package model

import (
	"errors"
	"fmt"
	"strings"
)

// Cause tells programs what a message tells people: why a task has failed or waits. Messages may be reworded.
type Cause struct {
	Code CauseCode
	// Subject depends on the code.
	Subject string `json:",omitempty"`
	// Advice is the end of the message, if that says what to do.
	Advice string `json:",omitempty"`
}

// CauseCode is the kind of a cause. Later versions may add codes.
type CauseCode string

// These are the causes of a task that cannot start, or has ended. The comments name the subject.
const (
	CauseNotFound      CauseCode = "command-not-found"
	CauseNotExecutable CauseCode = "command-not-executable" // CauseUser, CauseWorkdir or CauseInterpreter, if known
	CauseUser          CauseCode = "user"
	CauseWorkdir       CauseCode = "workdir"
	CauseInterpreter   CauseCode = "interpreter"
	CauseMount         CauseCode = "mount"  // its source
	CauseSysctl        CauseCode = "sysctl" // its key
	CauseUlimit        CauseCode = "ulimit" // its name
	CauseContainerd    CauseCode = "containerd-unavailable"
	CauseImage         CauseCode = "image-missing"   // the code of the failed pull, if it has one
	CauseDenied        CauseCode = "registry-denied" // the registry, if a login was sent to it
	CauseNotInRegistry CauseCode = "not-in-registry"
	CauseRateLimited   CauseCode = "registry-rate-limit"
	CauseOutOfMemory   CauseCode = "out-of-memory"
	CauseUnhealthy     CauseCode = "unhealthy" // the error of the check
	CauseNodeRestarted CauseCode = "node-restarted"
	CauseSecondWriter  CauseCode = "second-writer" // the ShortName of the first
)

// These are the causes of a task that cannot start because of its node. See Cause.OfNode.
const (
	CauseNoSpace CauseCode = "no-space"
	CauseNoFiles CauseCode = "no-file-descriptors"
	CauseNetwork CauseCode = "network-error"
	CauseRuntime CauseCode = "runtime-error"
	CauseStuck   CauseCode = "stuck-start" // the path or volume that does not answer, if it is known
)

// These are the causes of a task that is not placed.
const (
	CauseNoNode       CauseCode = "no-suitable-node" // the codes of the nodes, separated by spaces
	CauseConstraints  CauseCode = "constraints"
	CauseNoMemory     CauseCode = "memory-reserved"
	CauseNoCPU        CauseCode = "cpu-reserved"
	CauseMaxPerNode   CauseCode = "max-per-node"
	CauseHostPort     CauseCode = "host-port-taken"
	CauseNoContainerd CauseCode = "no-containerd"
	CauseNoLimits     CauseCode = "no-limits"
	CauseNoDevice     CauseCode = "no-device"
	CauseNoLink       CauseCode = "no-link"
	CauseOldNode      CauseCode = "node-too-old"
	CauseClone        CauseCode = "suspected-clone"
	CauseNetworkFull  CauseCode = "network-full"
	CauseAwaitsNode   CauseCode = "awaits-node"     // the slot
	CauseAwaitsUser   CauseCode = "awaits-decision" // the slot
	CauseVolumeMoves  CauseCode = "volume-moves"
	CauseVolumeLost   CauseCode = "volume-missing"   // the volume
	CauseInDocker     CauseCode = "volume-in-docker" // the volume
	CauseBindLacking  CauseCode = "bind-lacking"     // the source, or its files, that only other nodes have
	CauseUnmounted    CauseCode = "unmounted"        // the source
)

// CauseUnkillable is the cause of a task with data that must end, but whose process survives SIGKILL. Its slot waits.
const CauseUnkillable CauseCode = "unkillable"

// CauseAwaitsMember is the cause of a healthy task that an update or a drain does not stop yet, because other members
// of its service are out. The subject is the slot of the first.
const CauseAwaitsMember CauseCode = "awaits-member"

// These codes describe progress, and have no fix of their own.
const (
	CausePassing     CauseCode = "brief-wait"
	CausePulling     CauseCode = "pulling"
	CausePrepared    CauseCode = "prepared"
	CauseLingering   CauseCode = "lingering" // its process has ended, and its last bytes are on their way
	CauseRebalancing CauseCode = "rebalancing"
	CauseNotRunning  CauseCode = "not-running"
	CauseFenced      CauseCode = "fenced"
	CauseExited      CauseCode = "exited"     // the exit status
	CauseJobFailed   CauseCode = "job-failed" // the error of its task

	// CauseBriefRun is the cause of a service's task that has exited with 0 too soon to count as periodic work.
	CauseBriefRun CauseCode = "brief-run"

	// CauseAwaitsClient is the cause of a run's task that is ready to start as soon as its client attaches.
	CauseAwaitsClient CauseCode = "awaits-client"
)

// SlotWaits reports whether the slot that Subject names waits until a node returns or a user releases it.
func (c Cause) SlotWaits() bool { return c.Code == CauseAwaitsNode || c.Code == CauseAwaitsUser }

// OfNode reports whether the node is at fault, so that the same task may well run on another.
func (c Cause) OfNode() bool {
	switch c.Code {
	case CauseNoSpace, CauseNoFiles, CauseNetwork, CauseRuntime, CauseStuck, CauseContainerd:
		return true
	}
	return false
}

// WithoutAdvice returns the part of the cause's message that says what is wrong.
func (c Cause) WithoutAdvice(message string) string {
	return strings.TrimSuffix(message, ": "+c.Advice)
}

// Of returns the cause with a subject.
func (c CauseCode) Of(subject string) Cause { return Cause{Code: c, Subject: subject} }

// Errorf returns an error whose cause has no subject.
func (c CauseCode) Errorf(format string, args ...any) error { return c.Of("").Errorf(format, args...) }

// Errorf returns an error with this cause. For errors.Is, errors with the same code are equal.
func (c Cause) Errorf(format string, args ...any) error {
	return &caused{fmt.Errorf(format, args...), c}
}

type caused struct {
	error
	cause Cause
}

func (e *caused) Unwrap() error { return e.error }

func (e *caused) Is(target error) bool {
	other, ok := target.(*caused)
	return ok && other.cause.Code == e.cause.Code
}

// CauseOf returns the cause of an error from Errorf, or zero.
func CauseOf(err error) Cause {
	if e, ok := errors.AsType[*caused](err); ok {
		return e.cause
	}
	return Cause{}
}

// Why returns the cause of a status, also if an older version has reported or stored it.
func (s TaskStatus) Why() Cause { return s.Cause.OrFrom(s.Message).OrFrom(s.Err) }

// HeldUp reports whether a task cannot start until a node or a user acts.
func (s TaskStatus) HeldUp() bool {
	if s.State > TaskPreparing {
		return false
	}
	why := s.Why()
	if s.State < TaskAssigned {
		return s.Message != "" && why.Code != CausePassing
	}
	lacksData := why.Code == CauseVolumeLost || why.Code == CauseInDocker || why.Code == CauseUnmounted
	return why.SlotWaits() || lacksData || why.Code == CauseSecondWriter
}

// Why returns the cause of a problem, also if an older manager has reported it.
func (p ServiceProblem) Why() Cause { return p.Cause.OrFrom(p.Reason) }

// Rebalancing reports whether the update is a rebalance that is in progress.
func (u UpdateStatus) Rebalancing() bool {
	return u.State == UpdateRunning && u.Cause.OrFrom(u.Message).Code == CauseRebalancing
}

// OrFrom returns the cause if it is set, and otherwise derives it from its message. Versions and clusters below
// CauseLevel have only the message. This is the one function that reads our own words, so these are theirs for ever.
func (c Cause) OrFrom(text string) Cause {
	if c.Code != "" || !strings.Contains(text, " ") {
		return c
	}
	if text == "node restarted" { // the replicated state depends on this exact match
		return CauseNodeRestarted.Of("")
	}
	for _, s := range oldPrefixes {
		if rest, ok := strings.CutPrefix(text, s.words); ok {
			return s.code.Of(rest)
		}
	}
	if slot, rest, _ := strings.Cut(text, " "); strings.HasPrefix(rest, "waits for ") {
		_, advice, _ := strings.Cut(rest, "): ")
		return Cause{Code: CauseAwaitsNode, Subject: slot, Advice: advice}
	}
	if _, advice, ok := strings.Cut(text, "no free address: "); ok {
		return Cause{Code: CauseNetworkFull, Advice: advice}
	}
	var details []string
	for _, s := range oldPhrases {
		switch _, rest, ok := strings.Cut(text, s.words); {
		case ok && c.Code == "":
			c = s.code.Of(rest[:strings.IndexAny(rest+" ", " =:")])
		case ok:
			details = append(details, string(s.code))
		}
	}
	if c.Code == CauseNoNode || c.Code == CauseNotExecutable {
		c.Subject = strings.Join(details, " ")
	}
	return c
}

var oldPrefixes, oldPhrases = []oldWords{
	{"exit status ", CauseExited}, {"out of memory", CauseOutOfMemory}, {"unhealthy: ", CauseUnhealthy},
	{"ready to start", CausePrepared}, {"its image is missing", CauseImage}, {"pulling its image", CausePulling},
	{"the job has failed: ", CauseJobFailed}, {"rebalance in progress", CauseRebalancing},
	{"waiting for the addresses of the task before it", CausePassing}, {"fenced: ", CauseFenced},
}, []oldWords{
	{"waiting for writer ", CauseSecondWriter},
	{"no suitable node", CauseNoNode}, {"command not found", CauseNotFound},
	{"command cannot be run", CauseNotExecutable}, {"containerd does not answer", CauseContainerd},
	{"mount source ", CauseMount}, {"sysctl ", CauseSysctl}, {"ulimit ", CauseUlimit}, {` user "`, CauseUser},
	{` group "`, CauseUser}, {"its directory ", CauseWorkdir}, {"memory left to reserve", CauseNoMemory},
	{"CPU left to reserve", CauseNoCPU}, {"as one node may have", CauseMaxPerNode}, {"host port", CauseHostPort},
	{"no containerd", CauseNoContainerd}, {"cannot limit", CauseNoLimits}, {"too old", CauseOldNode},
	{"does not run: start it", CauseNotRunning},
}

type oldWords struct {
	words string
	code  CauseCode
}
