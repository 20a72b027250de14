// Package executor defines the interface between the agent and the code that runs its tasks. There is one
// implementation: process.
package executor

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// Errors of Start that are permanent.
var (
	// ErrNotFound means that the command does not exist (status 127 of a shell).
	ErrNotFound = model.CauseNotFound.Errorf("command not found")
	// ErrNotExecutable means that the command exists but cannot be run (status 126 of a shell).
	ErrNotExecutable = model.CauseNotExecutable.Errorf("command cannot be run")
	// ErrUnknownTask means that the executor has no such task.
	ErrUnknownTask = errors.New("no such task here")
)

// ErrUnavailable means that a request for a container could not be made. It says nothing about the container.
var ErrUnavailable = model.CauseContainerd.Errorf("containerd does not answer")

// Spec describes a workload to start.
type Spec struct {
	ID model.TaskID
	// Source labels the output.
	Source Source
	// Run distinguishes the runs of a workload. A restarted workload has another number and keeps its output.
	Run uint64
	// NetnsPath is the path of the sandbox's network namespace. An empty path means the caller's.
	NetnsPath string
	Command   []string
	Env       []string // KEY=VALUE
	Dir       string   // empty: /
	User      string   // NAME|UID[:GROUP|GID]; empty: the daemon's
	// Stdin keeps standard input open for Attach. Otherwise it is empty. With TTY, the standard files are a terminal.
	Stdin, TTY bool
	Hostname   string
	// ResolvConf and Hosts are the contents of /etc/resolv.conf and /etc/hosts in the sandbox.
	ResolvConf, Hosts string
	// DNS is the address of the sandbox's resolver. The zero value means that it has none.
	DNS netip.AddrPort
	// Hold means that there is no command. The workload only keeps the resolver's sockets open until it is stopped.
	Hold bool
	// Lease is the beginning of the workload's lease, as the time since the boot. It counts if Settings has fencing.
	Lease time.Duration
	// OwnNetwork means that the network namespace is the workload's own, so that it may change its settings.
	OwnNetwork bool
	// NetworkOf names the owner of a shared network namespace. If the owner runs, /etc/resolv.conf is shared, too.
	NetworkOf model.TaskID `json:",omitempty"`

	// These are as in model.TaskSpec. An executor that cannot apply one must not start the workload.
	Limits      model.Limits
	Ulimits     []model.Ulimit
	Sysctls     map[string]string
	Privileges  model.Privileges
	Mounts      []model.Mount
	OOMScoreAdj int
	Container   *model.Container

	// These are as in model.SandboxSpec.
	DeviceRules  []string          `json:",omitempty"`
	TmpfsOptions map[string]string `json:",omitempty"`

	// Settings is the task's whole spec, for the settings that have no field above.
	Settings model.TaskSpec
	// Contents belong to the elements of Settings.Secrets. They must not be written to a disk.
	Contents [][]byte `json:"-"`
	// Backlog is the number of other containers that are waiting to start. It is only a hint.
	Backlog int `json:"-"`
}

// Phase is the phase of a workload.
type Phase uint8

const (
	Absent   Phase = iota // the executor does not know it
	Starting              // its shim runs, but not the command yet
	Running
	Ended // the command has ended or could not be started
	Lost  // its shim is gone without a record of the end, because of a power failure or a kill
)

var phaseNames = [...]string{"absent", "starting", "running", "ended", "lost"}

func (p Phase) String() string { return phaseNames[min(int(p), len(phaseNames)-1)] }

// ExitKilled is the exit status for a workload whose end was not observed, as after a power failure.
const ExitKilled = 128 + 9

// Status is the observed status of a workload.
type Status struct {
	ID        model.TaskID
	Run       uint64
	Phase     Phase
	PID       int // in the daemon's pid namespace
	StartedAt time.Time
	EndedAt   time.Time
	// ExitCode is the exit status of the command, 128 + the number of the signal that ended it, or 126 and 127 like
	// in a shell.
	ExitCode int
	Err      string      // reason why it could not be started
	Cause    model.Cause // of Err
	// Stopping means that it has been told to stop, or that only its exit status is awaited.
	Stopping bool
	// Exiting means that its processes have ended, and only its exit status or the rest of its output is awaited.
	Exiting bool
	// OOMKilled means that it has failed after the kernel killed one of its processes for lack of memory.
	OOMKilled bool
	// Fenced means that it was told to stop because its lease had expired.
	Fenced bool
	// Image is nil unless the workload is a container that a shim of feature level 4 or higher has started.
	Image *ImageSettings
}

// ImageSettings are the settings of a container's image that tell when it is ready.
type ImageSettings struct {
	// Check is the image's HEALTHCHECK, if it applies. It has no Command: a Probe without one runs the image's.
	Check   *model.HealthCheck `json:",omitempty"`
	Exposed []uint16           `json:",omitempty"` // TCP ports
	// CheckTimes has the numbers of the image's HEALTHCHECK, for a check of the task's own.
	CheckTimes model.ImageCheck `json:",omitzero"`
	// Suspects are the result of comparing the image with the task's spec.
	Suspects Suspects `json:",omitzero"`
}

// Suspects are the faults that a container seemed to have just before its command was run.
type Suspects struct {
	// Command says why the kernel cannot run the command, such as a missing interpreter.
	Command string `json:",omitempty"`
	// Mounts has a code for each faulty mount, by its target.
	Mounts map[string]string `json:",omitempty"`
	// Mount describes one of Mounts.
	Mount string `json:",omitempty"`
}

// Sockets are the sockets of a sandbox's resolver.
type Sockets struct {
	UDP net.PacketConn
	TCP net.Listener
}

// Close closes both sockets. The shim keeps its own copies.
func (s *Sockets) Close() error {
	if s == nil {
		return nil
	}
	return errors.Join(s.UDP.Close(), s.TCP.Close())
}

// NewSockets returns the sockets in the two files, and closes the files.
func NewSockets(udp, tcp *os.File) (*Sockets, error) {
	defer udp.Close()
	defer tcp.Close()
	u, err := net.FilePacketConn(udp)
	if err != nil {
		return nil, err
	}
	l, err := net.FileListener(tcp)
	if err != nil {
		u.Close()
		return nil, err
	}
	return &Sockets{UDP: u, TCP: l}, nil
}

// Probe is a health check inside the sandbox. Without Command and Addr, it is the check of the image.
type Probe struct {
	Command []string
	Addr    netip.AddrPort // the check succeeds if a TCP connection is accepted
	Path    string         // with Addr: an HTTP GET must have a status from 200 to 399
	Timeout time.Duration
	// Result gets the exit status and the output of a container's command. It may be nil.
	Result *ProbeResult
}

// ProbeResult is the result of one health check.
type ProbeResult struct {
	Started, Finished time.Time
	ExitCode          int
	Output            []byte // its beginning
	Failures          uint32 // in a row, outside the start period
}

// Exec is an additional command in the sandbox of a running workload.
type Exec struct {
	Command []string
	Env     []string // in addition to the workload's environment
	Dir     string   // empty: the workload's directory
	User    string   // empty: the workload's user
	// Stdin, Stdout and Stderr are the standard files of the command. With TTY they are one terminal, which becomes
	// its controlling terminal.
	Stdin, Stdout, Stderr *os.File
	TTY                   bool
}

// Line is a line of output with its newline. A long line is split.
type Line struct {
	At     time.Time
	Stderr bool
	Data   []byte // valid until the sink returns
}

// LogQuery selects a part of a workload's output.
type LogQuery struct {
	Follow       bool      // continue until the workload ends, or until Until
	Tail         int       // number of lines, from the end of the existing output; 0: all
	Since, Until time.Time // Since is inclusive, Until exclusive; zero: no limit
	TailBytes    int64     // only so many bytes at the end of the stored output are read; 0: all
}

// Attachment is a connection to a running workload.
type Attachment struct {
	Process
	// Input is the standard input of the command, or its terminal. It is nil if standard input is not open. The
	// caller closes it.
	Input *os.File
	// CloseInput ends the standard input of the command permanently. It has no effect on a terminal.
	CloseInput func() error
	// Exited reports whether the command has ended. The workload ends only when the rest of its output has been read.
	Exited func() bool
	// Complete reports, after Wait, whether all output up to the command's end has been written to the files.
	Complete func() bool
	// Late means that the time for which the first output waits for an expected client was over.
	Late bool
}

// Proc is a process of a workload. Its numbers are those of the daemon's pid namespace.
type Proc struct {
	PID, Parent int
	UID         uint32
	Started     time.Time
	CPU         time.Duration
	Memory      uint64 // resident memory in octets
	Command     string
}

// Process is a command that was started by Exec.
type Process interface {
	// Signal sends a signal. The names are those of Stop.
	Signal(name string) error
	// Resized must be called after the size of its terminal has changed.
	Resized()
	// Wait returns the exit status like Status.ExitCode. It is 137 if the workload has ended, which kills the
	// command. If ctx ends, the command is killed.
	Wait(ctx context.Context) int
}

// Executor runs workloads. It is safe for concurrent use.
type Executor interface {
	// Start starts a workload and returns when the command runs or has failed to start. If the workload exists
	// already, it is not changed, unless it is an earlier run that has ended.
	Start(ctx context.Context, spec Spec) error
	// Stop sends a signal to a workload, and after grace SIGKILL to all processes that are left. It does not wait.
	Stop(id model.TaskID, signal string, grace time.Duration) error
	// Signal sends a signal to the workload's command.
	Signal(id model.TaskID, signal string) error
	// Exec starts a command in the sandbox of a running workload. The caller closes the files.
	Exec(id model.TaskID, e Exec) (Process, error)
	// Attach copies the output of a running workload to two files from now on, and also the output from its first
	// moments. With a terminal, all output goes to stdout. Wait detaches when ctx ends. The caller closes the files.
	Attach(id model.TaskID, stdout, stderr *os.File) (Attachment, error)
	// Processes returns the processes of a running workload, the oldest first.
	Processes(id model.TaskID) ([]Proc, error)
	// Probe returns nil if the workload is healthy.
	Probe(ctx context.Context, id model.TaskID, p Probe) error
	// Sockets returns the resolver's sockets of a workload. The caller closes them.
	Sockets(id model.TaskID) (*Sockets, error)
	Status(id model.TaskID) Status
	List() []model.TaskID
	// Remove removes a workload and its output. A running workload is killed first.
	Remove(ctx context.Context, id model.TaskID) error
	// KeepOutput keeps the output of a service's task for Logs after Remove. The size of all such output is limited.
	KeepOutput(id model.TaskID, service model.ServiceID) error
	// Logs passes the output of a workload to sink.
	Logs(ctx context.Context, id model.TaskID, q LogQuery, sink func(Line) error) error
}
