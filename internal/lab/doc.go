// Package lab runs a whole cluster on one machine. Each node has its own namespaces and a real daemon. A switch, the
// underlay, connects them with `outside`, a host that is not a member.
//
// One process, the supervisor, is pid 1 of a pid namespace. Everything else is inside its mount and network
// namespaces. For an ordinary user, there is also a user namespace in which the user is root. Outside of these, a lab
// only has one directory. If the supervisor ends for any reason, the kernel removes all processes, namespaces, mounts
// and devices, and Down only needs to remove the directory.
//
//	machine                supervisor (pid, mnt, net)              n1 (pid, mnt, net, uts)
//	lab exec ──────────────────────────────────────────unix──────▶ lab-init ─▶ CMD with the caller's stdio
//	lab kill ───unix─────▶ pid 1 ── br0 192.0.2.0/24 ──veth──────── eth0   └─▶ swarmnet daemon ─▶ workloads
//
// Commands reach a node through the control socket of its pid 1, which starts them with the caller's file descriptors
// (SCM_RIGHTS, unix(7)). So no process needs to enter a namespace from outside, which an ordinary user often cannot
// do.
package lab
