package manager

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/state"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Packets and connections belong to a network namespace, so the owner of a sidecar stands in for it.

// ownerRef returns the owner's service, slot or task for that of a sidecar, and otherwise ref.
func ownerRef(v *state.State, ref string) string {
	name, place, _ := strings.Cut(ref, ".")
	s, named := v.ServiceByName(name)
	if owner := s.Spec.Task.SidecarOf(); owner != "" && !strings.Contains(place, ".") {
		return owner + strings.TrimPrefix(ref, name)
	}
	if t, r := v.FindTask(ref); r == nil && (t.Name() == ref || !named && len(ref) >= minCaptureID) {
		if owner, ok := v.Task(t.Owner); ok {
			return owner.Name()
		}
	}
	return ref
}

// filterByOwners returns a request whose filters name no sidecars, and a note for each that did.
func filterByOwners(v *state.State, req *pb.ListFlowsRequest) (_ *pb.ListFlowsRequest, notes []string) {
	req = proto.CloneOf(req)
	for i, filter := range req.GetFilters() {
		key, ref, _ := strings.Cut(filter, "=")
		takesName := key == "from" || key == "to" || key == "service"
		if owner := ownerRef(v, ref); takesName && owner != ref {
			req.Filters[i] = key + "=" + owner
			notes = append(notes, fmt.Sprintf("%s is a sidecar: its connections count as those of %s", ref, owner))
		}
	}
	return req, notes
}
