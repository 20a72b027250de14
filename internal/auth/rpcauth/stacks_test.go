package rpcauth

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// closedToStacks has the methods for admins that the holder of a certificate for stacks may not call.
var closedToStacks = map[string]string{
	"Access":    "IssueAdminCert RevokeAdminCerts",
	"Archive":   "Backup RecordBackup",
	"Autolock":  "GetUnlockKey SetUnlockKey",
	"CA":        "AdminCert RotateRoot",
	"Diagnosis": "TraceTask Capture",
	"Host":      "Shutdown",
	"ImageTags": "RecordTag ReportTag ShareTag ForgetTag",
	"Images":    "PullImage PrepareImage LoadImages CheckUpload UploadImages RemoveImage PruneImages CreateVolume",
	"Recovery":  "ForceNewCluster Restore",
	"Relay":     "MoveVolume",
	"Transfer":  "ExportVolume ImportVolume ReadBlob",
	"Control": `UpdateCluster CreateJoinToken ListJoinTokens RemoveJoinToken GetJoinToken UpdateNode ConfirmNode RemoveNode
		ActivateVolume RebalanceServices CreateFloatingAddress UpdateFloatingAddress MoveFloatingAddress RemoveFloatingAddress`,
	"Local": `Init JoinCluster Leave Unlock CreateNetwork CheckNetwork RemoveNetwork CreateSandbox StartSandbox StopSandbox
		RestartSandbox SignalSandbox PauseSandbox RenameSandbox UpdateSandbox RemoveSandbox AdoptSandbox ReleaseSandbox
		ConnectNetwork DisconnectNetwork TagImage SaveImages Doctor Diff Trace Capture`,
}

func TestEveryMethodIsClassifiedForStacks(t *testing.T) {
	g := Guard{Rules: API(), Admins: allHave{Scope: &model.StackScope{Stacks: []string{"shop"}}}}
	peer := ca.Peer{Subject: ca.Subject{Kind: ca.KindAdmin, Node: "ci"}, Until: time.Now().Add(time.Hour)}
	for method, rule := range g.Rules {
		if !g.Rules.Allows(method, pb.Caller_CALLER_ADMIN) {
			continue
		}
		service, name, _ := strings.Cut(shortName(method), "/")
		isClosed := slices.Contains(strings.Fields(closedToStacks[service]), name)
		ctx, err := g.authorise(t.Context(), peer, method)
		switch {
		case !isClosed && err != nil:
			t.Errorf("add %s to closedToStacks, or give it the option for_stacks and check its objects", method)
		case isClosed && status.Code(err) != codes.PermissionDenied:
			t.Errorf("%s: got %v", method, err)
		case !isClosed && (Holder(ctx) != nil) != (rule.Role > model.AdminReadOnly):
			t.Errorf("%s has the holder %v", method, Holder(ctx))
		}
	}
}
