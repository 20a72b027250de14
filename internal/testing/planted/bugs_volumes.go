package main

// volumeBugs are bugs that lose the data of volumes.
func volumeBugs() []Bug {
	return []Bug{{
		Name: "volume-not-followed", File: "manager/volumeplacement/location.go",
		Old:  "		case s.optional:\n",
		New:  "		case true:\n",
		Test: newSeeds,
		Why:  "A service that is deployed again starts empty on another node.",
	}, {
		Name: "volume-pruned", File: "manager/volumeplacement/needs.go",
		Old:  "if s.Removing ||",
		New:  "if s.Removing || s.Spec.Replicas == 0 ||",
		Test: newSeeds,
		Why:  "A prune deletes the volume of a service that is scaled to 0.",
	}, {
		Name: "volume-unheard", File: "manager/volumeplacement/location.go",
		Old:  "if state.AwaitsVolumeList(n) &&",
		New:  "if false &&",
		Test: Test{"manager/planner", "TestFirstUseAwaitsTheListsOfVolumes"},
		Why:  "A task starts before the nodes have said where its data is.",
	}, {
		Name: "volume-bad-advice", File: "manager/scheduler/trial.go",
		Old:  "flags = \"--stop \"",
		New:  "flags = \"\"",
		Test: newSeeds,
		Why:  "The advised release is refused.",
	}, {
		Name: "volume-reader-left-behind", File: "manager/state/apply_decision.go",
		Old:  "		x.stopTasksOn(*c)\n",
		Test: newSeeds,
		Why:  "After a release, a backup service stays on the old copy.",
	}, {
		Name: "volume-decision-not-learned", File: "manager/state/apply_volume.go",
		Old:  "learnsDecision := hasUnknownDecision",
		New:  "learnsDecision := false && hasUnknownDecision",
		Test: newSeeds,
		Why:  "After a restore, a task starts on the copy from before a move or a release.",
	}, {
		Name: "volume-loss-unnoticed", File: "internal/storage/inventory/loss.go",
		Old:  "if !ofService ||",
		New:  "if true || !ofService ||",
		Test: newSeeds,
		Why:  "A database starts empty if its disk is not mounted.",
	}, {
		Name: "volume-always-reported", File: "internal/storage/inventory/ledger.go",
		Old:  "was.VolumeReport || u.Ended",
		New:  "was.VolumeReport || true",
		Test: Test{"internal/storage/inventory", "TestBusyAndIdleVolumesCauseNoReports"},
		Why:  "An idle node keeps sending its volumes.",
	}, {
		Name: "restores-activate-nothing", File: "manager/volumeplacement/imported.go",
		Old:  "a.Releases = append(a.Releases, state.ReleaseSlot{Service: m.Service, Slot: m.Slot, Node: to.ID})\n",
		Test: newSeeds,
		Why:  "Services keep their data, although a backup was restored.",
	}, {
		Name: "restores-lack-the-former-volume", File: "manager/dispatcher/volumes.go",
		Old:  "		needs = placement.RollbackNeeds()\n",
		Test: newSeeds,
		Why:  "A rollback after a prune starts with an empty volume.",
	}, {
		Name: "restores-outrun-an-activation", File: "manager/controlapi/activate.go",
		Old:  "c.Imported && c.Generation > was.Generation",
		New:  "c.Imported && c.Generation < was.Generation",
		Test: Test{"manager/controlapi", "TestActivationWaitsForItsNode"},
		Why:  "An activation is acknowledged before its node knows of it, so a cluster restore undoes it.",
	}, {
		Name: "restores-promise-a-distant-volume", File: "manager/volumeplacement/release.go",
		Old:  "slices.Contains(inGroup, c) || ",
		New:  "inGroup != nil || ",
		Test: Test{"manager/planner", "TestScripts/distantvolume"},
		Why:  "An activation says that tasks get an imported copy, which it does not activate.",
	}, {
		Name: "volume-of-a-replaced-start-is-free", File: "manager/state/apply_volume.go",
		Old:  "	x.assumePredecessorsWrite(t)\n",
		Test: Test{"manager/planner", "TestScripts/replacedstart"},
		Why:  "A service starts empty on another node, because the first writes to its volume were not reported yet.",
	}, {
		Name: "volume-missing-for-an-update-has-no-advice", File: "manager/scheduler/datanode.go",
		Old:  "p.mayFitSoon(t, n) && !lacksData",
		New:  "p.mayFitSoon(t, n) && (lacksData || !lacksData)",
		Test: Test{"manager/planner", "TestScripts/missingupdate"},
		Why:  "An update waits for a missing volume without end, and names no way out.",
	}, {
		Name: "move-keeps-its-source-current", File: "manager/state/apply_move.go",
		Old:  "		x.makeCurrent(name, to, source.Branch, max(c.Generation, x.s.LastDecision(name)+1))\n",
		Test: Test{"e2e/simulation", "TestScripts/finished-move"},
		Why:  "A task starts on the data from before a move.",
	}, {
		Name: "move-accepts-half-an-archive", File: "internal/storage/volumetar/unpack.go",
		Old:  "untar.NewReader(ctx, unending{r})",
		New:  "untar.NewReader(ctx, r)",
		Test: Test{"internal/storage/volumetar", "TestTruncatedArchivesAreRefused"},
		Why:  "A volume is restored without its last files.",
	}, {
		Name: "move-follows-a-link", File: "internal/storage/untar/tree.go",
		Old:  "next, target, err := enter(dir, level)",
		New:  `target := ""; next, err := os.OpenRoot(t.Name() + "/" + above + level + "/.")`,
		Test: Test{"internal/storage/volumetar", "FuzzUnpackStaysInside"},
		Why:  "An archive writes outside its volume.",
	}}
}
