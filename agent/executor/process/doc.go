// Package process runs a task's command as a process in the task's sandbox.
//
// Each command has a shim. This is the same program, started as `swarmnet shim`. It runs in the network namespace of
// the sandbox and in new mount, UTS and pid namespaces. The shim is the init of its pid namespace. So it reaps all
// processes of the command, and they are killed when the shim ends. The shim runs in its own session and survives the
// daemon. It stays outside the command's cgroup and limits, so that it can report their effect.
//
// If the task has an image, containerd runs the command. A shim then starts and follows that container, and does the
// rest of its work as usual. Several containers share the process of such a shim: see shared.go.
//
// Daemon and shim share only the directory of a task, RunDir/tasks/ID:
//
//	spec.json    the command and its settings, written before the shim starts
//	resolv.conf  hosts  hostname  nsswitch.conf   bind-mounted over the files of /etc
//	state.json   the state of the shim, with the start and the exit status of the command
//	logs         a link to the task's directory in the LogStore, with the command's output: see log.go
//	log, log.1   the output instead, if the shim is of an older release or the store cannot be created
//	shim.sock    the control socket, see protocol.go
//	shim.log     errors of the shim itself (normally empty); shared shims write to RunDir/tasks.log
//
// The control socket shows whether a shim is alive. Its process id does not, because pids are reused.
package process
