// Package pressure names the limits and queues that can hold up a running task. Package pressure/kernel reads them.
package pressure

// Symptom is a limit or a queue that holds a task up.
type Symptom struct {
	Kind    Kind
	Subject string
	Amount  uint64
}

// Kind is the kind of a symptom.
type Kind string

// These are the kinds. The comments name the subject and the amount.
const (
	Stopped    Kind = "stopped"      // by a signal or the freezer
	Unaccepted Kind = "unaccepted"   // port; waiting connections
	Pids       Kind = "pids"         // limit
	Forks      Kind = "failed-forks" // their number so far
	Files      Kind = "files"        // limit
	Kills      Kind = "oom-kills"    // their number so far
	Throttled  Kind = "throttled"    // percentage of the periods so far
	Stalled    Kind = "pressure"     // resource; percentage of the last 10 s in which all its processes waited
	Full       Kind = "full"         // mount point
	ReadOnly   Kind = "read-only"    // mount point
	Hung       Kind = "hung"         // mount point
	NoResolver Kind = "no-resolver"
)

// These kinds are limits of which a task uses Nearly percent or more. The amount is that percentage.
const (
	NearMemory Kind = "near-memory" // limit
	NearPids   Kind = "near-pids"   // limit
	NearFiles  Kind = "near-files"  // limit
	NearFull   Kind = "near-full"   // mount point
)

// Nearly is the percentage from which the use of a limit is reported.
const Nearly = 90

// SharedMemory is the mount that each container has for shared memory.
const SharedMemory = "/dev/shm"

// These kinds are differences between a task's spec and its view. Package taskview finds them.
const (
	HostsEntry    Kind = "hosts-entry"    // NAME:ADDRESS, with the name of another service
	Hostname      Kind = "hostname"       // the name of another service
	OtherResolver Kind = "other-resolver" // its address
	Covered       Kind = "covered"        // mount point
	Replaced      Kind = "replaced"       // mount point
	Deleted       Kind = "deleted"        // mount point
	NotAFile      Kind = "not-a-file"     // mount point
	Hiding        Kind = "hiding"         // mount point
	Unreadable    Kind = "unreadable"     // mount point; user id
	Unwritable    Kind = "unwritable"     // mount point; user id
)

// ErrorLine is a repeated error in a task's output. The subject is the line, which only readers of logs may get.
const ErrorLine Kind = "error-line"

// RefusedWrite is a request that a read-only bind of Docker's socket has refused. The subject is its method and route.
const RefusedWrite Kind = "refused-write"
