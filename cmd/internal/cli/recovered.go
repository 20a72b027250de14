package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// recovered is the output of a recovery with --format json.
type recovered struct {
	Node, AdvertiseAddr, ManagerToken string
	LastChange                        time.Time
	Damage, FormerLog                 string
	FormerManagers                    []string
	UnlockKey                         string
}

// recoveredWithNodes is that output if the cluster waits for other nodes.
type recoveredWithNodes struct {
	recovered
	NodesToTell  []string
	AwaitedUntil time.Time
}

// showRecovered says what the new cluster has and what is left to do.
func (a *app) showRecovered(r *pb.RecoveryResponse, format string) error {
	if format != "" {
		return a.printLine(recoveredJSON(r))
	}
	out := a.stdout
	what := "Cluster recovered"
	if r.GetTrial() {
		what = "Trial cluster made"
	}
	fmt.Fprintf(out, "%s: current node (%s) is its only manager.\nIts last change was made at %s.\n",
		what, r.GetNodeId(), r.GetLastChange().AsTime().Local().Format(time.RFC3339))
	if r.GetDamage() != "" {
		fmt.Fprintf(out, "\nThe log was damaged, so later changes may be missing: %s\n", r.GetDamage())
	}
	if r.GetFormerLog() != "" {
		fmt.Fprintf(out, "The former log is kept in %s.\n", r.GetFormerLog())
	}
	if r.GetTrial() {
		fmt.Fprint(out, trialAdvice)
		return a.appendUnlockKey(r.GetUnlockKey())
	}
	if r.GetAwaitedUntil() != nil {
		fmt.Fprintf(out, "\nThe other nodes are awaited until %s. Until then their tasks are not replaced,\n"+
			"unless they were down already, and new tasks may wait for addresses and volumes.\n"+
			"`swarmnet node rm` ends the wait for a node that is lost.\n",
			r.GetAwaitedUntil().AsTime().Local().Format(time.RFC3339))
	}
	fmt.Fprint(out, "\nLeft to do:\n")
	for i, step := range stepsAfterRecovery(r) {
		fmt.Fprintf(out, "%2d. %s\n", i+1, strings.ReplaceAll(step, "\n", "\n    "))
	}
	fmt.Fprint(out, "\n", joinAdvice(model.RoleManager, r.GetManagerToken(), r.GetAdvertiseAddr()))
	return a.appendUnlockKey(r.GetUnlockKey())
}

// warnOfLostImages names the restored services that cannot pull their image.
func (a *app) warnOfLostImages(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	names, _ := a.ops().LackingLoadedImages(ctx) // the restore has succeeded, and its output refers to doctor
	if names != nil {
		a.warn([]string{"this node lacks the loaded or built images of " + strings.Join(names, ", ") + ": unless " +
			"another node still has them, load them again, or deploy with --build"})
	}
}

const trialAdvice = `
It has the backup's networks and services, but its own id and keys, and no other node. The real
cluster does not notice it. Tasks only start on an active node, and may then reach real databases and
shared storage. End the trial with ` + "`swarmnet cluster leave --force`.\n"

func recoveredJSON(r *pb.RecoveryResponse) any {
	out := recovered{
		Node: r.GetNodeId(), AdvertiseAddr: r.GetAdvertiseAddr(), ManagerToken: r.GetManagerToken(),
		LastChange: r.GetLastChange().AsTime(), Damage: r.GetDamage(), FormerLog: r.GetFormerLog(),
		FormerManagers: r.GetFormerManagers(), UnlockKey: r.GetUnlockKey(),
	}
	if r.GetAwaitedUntil() == nil {
		return out
	}
	return recoveredWithNodes{out, r.GetNodesToTell(), r.GetAwaitedUntil().AsTime()}
}

// stepsAfterRecovery returns what a person must do, the most urgent first.
func stepsAfterRecovery(r *pb.RecoveryResponse) (steps []string) {
	if nodes := r.GetNodesToTell(); len(nodes) > 0 {
		steps = append(steps, fmt.Sprintf("These nodes do not know this address: %s\nRun on each of them; their "+
			"tasks keep running:\n    echo %s | swarmnet cluster join --token-file - %s",
			strings.Join(nodes, ", "), r.GetWorkerToken(), r.GetAdvertiseAddr()))
	}
	if former := r.GetFormerManagers(); len(former) > 0 {
		steps = append(steps, "These nodes were managers and are workers now: "+strings.Join(former, ", ")+"\n"+
			"When they are back, run `swarmnet node promote`. For those that are lost, run `swarmnet node rm`.")
	}
	return append(steps,
		"All that was done after the last change is undone. Repeat it:\n"+
			"- Removed nodes are members again: `swarmnet node rm`\n"+
			"- Replaced or removed join tokens are valid again: `swarmnet cluster join-token --rotate`, and `rm`\n"+
			"- Revoked certificates are valid again, and newer ones are not: `swarmnet cluster admin-cert`\n"+
			"- A replaced root or unlock key is back: `swarmnet cluster ca --rotate`, and `unlock-key --rotate`\n"+
			"- Services and networks have their earlier settings, and newer tasks are replaced",
		"The backup has no volumes or images. Restore lost volumes with `swarmnet volume import --activate`.\n"+
			"`swarmnet doctor` names the services whose image is gone: deploy them again.",
		"Nodes that have joined since then are unknown. Run `swarmnet cluster leave --force` there, and join again.")
}
