package main

// guardBugs are bugs by which a restriction silently does not apply.
func guardBugs() []Bug {
	const dockerspec = "client/docker/dockerspec"
	return []Bug{{
		Name: "guard-update-drops-policy", File: dockerspec + "/settingchange.go",
		Old:  "s.isSet() && s.markedIn(old.DockerForm)",
		New:  "s.isSet()",
		Test: Test{dockerspec, "TestUpdatesKeepEverySwarmnetOnlySetting"},
		Why:  "`docker stack deploy` removes the setting of --affinity.",
	}, {
		Name: "guard-changed-port-opens", File: dockerspec + "/dockerspec.go",
		Old:  "{equal, same}",
		New:  "{equal}",
		Test: Test{dockerspec, "TestUpdatesKeepEverySwarmnetOnlySetting"},
		Why:  "A port that a Docker client changes opens on all addresses of its host.",
	}, {
		Name: "guard-stored-label-applies", File: dockerspec + "/settingchange.go",
		Old:  "case asShown || asStored:",
		New:  "case asShown && !asStored:",
		Test: Test{dockerspec, "TestAStoredLabelTakesEffectOnlyWhenItChanges"},
		Why:  "After an upgrade, `docker service scale` locks a service's clients out.",
	}, {
		Name: "guard-silent-label", File: "internal/spec/ownlabels/ownlabels.go",
		Old:  "strings.ToLower(label)",
		New:  "label",
		Test: Test{"internal/spec/ownlabels", "TestOnlyLabelsWithoutEffectGetAWarning"},
		Why:  "A policy's label with a capital letter is ignored without a warning.",
	}, {
		Name: "guard-exec-over-tls", File: "cmd/internal/daemon/inprocessapi.go",
		Old:  ", veto: d.vetoRemote",
		New:  "",
		Test: Test{"cmd/internal/daemon", "TestRemoteExecOffSparesOnlyDockersSockets"},
		Why:  "Docker's clients enter containers in spite of remote-exec: off.",
	}, {
		Name: "guard-cp-without-path", File: "internal/auth/audit/files.go",
		Old:  "file = write.GetDir()",
		New:  "_ = write",
		Test: Test{"internal/auth/audit", "TestCopiesNameContainerAndPath"},
		Why:  "The audit log does not say where files were copied to.",
	}}
}
