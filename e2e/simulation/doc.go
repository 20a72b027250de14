// Package simulation runs a whole cluster in one goroutine and in virtual time. The managers' state and planners, the
// dispatcher's feeds and the agents' sessions are the real code. So are the task decisions, the gossip tables and the
// computation of every node's desired state. This is possible because these parts are values that are stepped.
//
// The package simulates everything between these parts. The network delays, loses and blocks packets. Consensus accepts
// an entry if a leader with a majority has it. Memberlist detects dead nodes after its usual delays. There are also
// workloads, and kernels that take time to apply changes.
//
// All random choices depend on one seed, and simultaneous events run in the order in which they were scheduled. So the
// same seed gives the same run. A schedule partitions the network, changes services on both sides and ends tasks,
// daemons and machines. Then everything is healed. A few seconds later, every node must have applied the managers'
// state. Other conditions must hold at any time; see check.go. data.go has a second schedule, for tasks with data.
// cutlinks.go cuts single links, and tablechecks.go has the conditions for the gossip tables that nodes then follow.
// requests.go compares the requests that such nodes serve with those that they would serve without the tables.
// halfbroken.go adds hung disks and steps of clocks to it. In hung.go, whole daemons hang.
// members.go has a schedule for replicated databases, and quorum.go their condition, which all schedules check.
// runs.go has a schedule for the jobs of `service run`.
// networkchanges.go changes the settings of networks during partitions.
// handovers.go moves a port from service to service during partitions.
// large.go leads a cluster of up to a thousand nodes through fixed events, and figures.go measures it.
// exit_test.go runs the real clients, and programs.go has the workloads that judge their exit statuses.
package simulation
