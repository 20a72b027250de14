package main

// hostAccessBugs are bugs in host access and devices.
func hostAccessBugs() []Bug {
	return []Bug{{
		Name: "host-privileged-by-an-upgrade", File: "client/docker/compose/read.go",
		Old:  "k.inPrivileged && o.AllowPrivileged",
		New:  "k.inPrivileged",
		Test: Test{"client/docker/compose", "TestHostAccessAndDevices"},
		Why:  "An unchanged stack file gains privileges.",
	}, {
		Name: "host-unconfined-by-an-upgrade", File: "client/docker/compose/hostaccess.go",
		Old:  "asked != *access && !b.AllowPrivileged",
		New:  "false",
		Test: Test{"client/docker/compose", "TestHostAccessAndDevices"},
		Why:  "An unchanged stack file loses its seccomp filter.",
	}, {
		Name: "host-one-gpu-of-two", File: "client/parse/gpus.go",
		Old:  "range r.Count",
		New:  "range min(r.Count, 1)",
		Test: Test{"client/parse", "TestGPUs"},
		Why:  "A container gets fewer GPUs than it has asked for.",
	}, {
		Name: "host-devices-divide-a-volume", File: "manager/volumeplacement/partners.go",
		Old:  "nodes = vt.nodesMatching(vt.allNodes(), vt.Spec)",
		New:  "nodes = vt.nodesSuiting(vt.allNodes(), vt.Task)",
		Test: newSeeds,
		Why:  "A reader gets an empty volume, because its writer's node has no GPU.",
	}}
}
