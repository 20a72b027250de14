package dispatcher

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/limits"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The managers keep a record of each volume of each node, which the node's reports update. The managers in turn send
// decisions. A decision chooses which copy of a volume is the current one, and has a rising number, its generation.
// Copies that have replaced each other form a branch, and the main branch is "".
//
// Nodes store the decisions, so that managers that are restored from a backup can learn the later ones. A record that
// comes from a backup is marked as Restored until its node confirms it.

// VolumeFeed turns the reports of volumes in one session into commands, and finds the decisions that the node has not
// stored. Like Feed, it has no I/O.
type VolumeFeed struct {
	Node            model.NodeID
	Epoch           uint64
	stored          map[string]storedVolume // by name, for each volume that the node has
	hasCompleteList bool                    // the node has sent its complete list

	// leftOut has the last reports with Pristine from below model.DataLevel, where the log leaves that field out.
	leftOut map[string]model.VolumeReport

	// mark is the state's position at the last call of Records. toCompare has the volumes to compare at the next call.
	mark      state.Mark
	toCompare map[string]bool
}

// storedVolume is what a node has stored about a volume, by its last report. Records compares it with the managers'
// record, to find out whether the node lacks a decision.
type storedVolume struct {
	// decision is the generation of its last decision. loss numbers the event in which its data has vanished, or is 0.
	decision, loss uint64
}

// Take converts the volume reports of one message into commands. Each session begins with the whole list, of which only
// the differences from the state are proposed. complete marks the message that ends that list.
func (f *VolumeFeed) Take(s *state.State, reports []model.VolumeReport, complete bool) (cmds []state.Command) {
	if f.stored == nil {
		f.stored = map[string]storedVolume{}
		f.toCompare = map[string]bool{}
		f.leftOut = map[string]model.VolumeReport{}
	}
	var changed []model.VolumeReport
	for _, r := range reports {
		record, hasRecord := s.Volume(r.Name, f.Node)
		switch {
		case model.ValidateVolumeName(r.Name) != nil:
			continue
		case r.Missing && r.Loss == 0: // deleted by a command, not lost
			delete(f.stored, r.Name)
			delete(f.toCompare, r.Name)
		case !hasRecord && len(f.stored) >= limits.VolumesOfNode: // no room for a new volume
			continue
		default:
			f.stored[r.Name] = storedVolume{r.LastDecision(), r.Loss}
			f.toCompare[r.Name] = true
		}
		r.Writer = fmt.Sprintf("%.128s", r.Writer) // truncates it
		r.Branch = fmt.Sprintf("%.256s", r.Branch)
		delete(f.leftOut, r.Name)
		if r.Pristine && s.Level() < model.DataLevel {
			f.leftOut[r.Name] = r
		}
		// Give the record the report's decisions, so that only the other fields, which describe the files, can differ.
		filesDiffer := record.WithDecisionsOf(r) != r
		hasLaterDecision := r.LastDecision() > record.LastDecision()
		// After the first list, the node reports only changes. A Restored record needs the report as its confirmation.
		if f.hasCompleteList || filesDiffer || hasLaterDecision || record.Restored {
			changed = append(changed, r)
		}
	}
	if complete {
		f.hasCompleteList = true
		// The volumes that the state has for this node, but its list lacks, are missing.
		for c := range s.Shared().VolumesByNode(f.Node) {
			_, has := f.stored[c.Name]
			recordedAsDeleted := c.Missing && c.Loss == 0 && !c.Restored
			if !has && !recordedAsDeleted {
				changed = append(changed, model.VolumeReport{Name: c.Name, Missing: true})
			}
		}
	}
	for part := range slices.Chunk(changed, limits.VolumesInReport) {
		cmds = append(cmds, state.ReportVolumes{Node: f.Node, Epoch: f.Epoch, Reports: part})
	}
	if n, _ := s.Node(f.Node); complete && n.VolumesPending {
		cmds = append(cmds, state.ReportVolumes{Node: f.Node, Epoch: f.Epoch, Complete: true})
	}
	return cmds
}

// Records returns the managers' volume records that contain decisions which the node has not stored. It returns a
// record only once after each change of it, and once after each report of its volume.
func (f *VolumeFeed) Records(s *state.State) (due []model.VolumeCopy) {
	if len(f.stored) == 0 {
		return nil
	}
	// A suspected clone gets none, because the records describe its Original.
	if n, _ := s.Node(f.Node); n.Original != nil {
		return nil
	}
	for _, name := range f.namesToCompare(s) {
		c, _ := s.Volume(name, f.Node)
		stored, has := f.stored[name]
		// Forgotten is the number of the last loss that a user has accepted. The node must learn of that like a
		// decision.
		lossIsAccepted := stored.loss != 0 && stored.loss == c.Forgotten
		hasNewDecision := c.LastDecision() > stored.decision || lossIsAccepted
		if has && !c.Restored && hasNewDecision { // the node may know better than a backup
			due = append(due, c)
		}
	}
	f.mark = s.Mark()
	clear(f.toCompare)
	return due
}

// namesToCompare returns the volumes that the node has reported, or whose records have changed, since the last call of
// Records. If the journal does not reach back that far, it returns all.
func (f *VolumeFeed) namesToCompare(s *state.State) []string {
	refs, ok := s.Since(f.mark)
	if !ok {
		return slices.Sorted(maps.Keys(f.stored))
	}
	suffix := model.VolumeCopyID("", f.Node)
	for _, r := range refs {
		if name, isOnNode := strings.CutSuffix(r.ID, suffix); isOnNode && r.Kind == state.KindVolume {
			f.toCompare[name] = true
		}
	}
	return slices.Sorted(maps.Keys(f.toCompare))
}

// sendVolumeRecords sends the node the decisions that it has not stored.
func (ss *session) sendVolumeRecords() error {
	for part := range slices.Chunk(ss.reports.volumeFeed.Records(ss.view()), limits.VolumesInReport) {
		m := &pb.VolumeRecords{Copies: ordered.Map(part, wire.VolumeCopyToProto)}
		if err := ss.transmit(&pb.ManagerMessage{Message: &pb.ManagerMessage_Volumes{Volumes: m}}); err != nil {
			return err
		}
	}
	return nil
}

// addVolumes queues a report about volumes.
func (r *reportQueue) addVolumes(m *pb.VolumeReports) error {
	sent, err := wire.VolumeReportsFromProto(m.GetReports())
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the report of volumes is malformed: %v", err)
	}
	if cmds := r.volumeFeed.Take(r.backend.View(), sent, m.GetComplete()); cmds != nil {
		return r.enqueue(cmds, noStatusMessage)
	}
	return nil
}

// repeatPristine queues the reports of pristine volumes again, once the cluster's level lets the log store them whole.
func (r *reportQueue) repeatPristine() error {
	f, s := &r.volumeFeed, r.backend.View()
	if len(f.leftOut) == 0 || s.Level() < model.DataLevel {
		return nil
	}
	return r.enqueue(f.Take(s, slices.Collect(maps.Values(f.leftOut)), false), noStatusMessage)
}

// VolumeNeeds tells the calling node which of its volumes services need.
func (s *Server) VolumeNeeds(ctx context.Context, req *pb.VolumeNames) (*pb.VolumeNeedsResponse, error) {
	if err := s.cfg.Backend.Linearize(ctx); err != nil {
		return nil, status.Errorf(codes.Unavailable, "%v", err)
	}
	return NeedsOf(s.cfg.Backend.View(), rpcauth.Peer(ctx).Node, req.GetNames()), nil
}

// NeedsOf returns the answer of VolumeNeeds in a state.
func NeedsOf(s *state.State, node model.NodeID, names []string) *pb.VolumeNeedsResponse {
	placement, out := volumeplacement.In(s), &pb.VolumeNeedsResponse{Services: map[string]string{}}
	needs := map[string][]string{}
	isPrune := len(names) == 0 // a prune asks about all volumes
	if isPrune {               // a prune spares the volumes that a rollback would need; a deletion by name does not
		needs = placement.RollbackNeeds()
	}
	maps.Copy(needs, placement.Needs(node))
	for id, services := range needs {
		name, isOnNode := strings.CutSuffix(id, model.VolumeCopyID("", node))
		if isOnNode && (isPrune || slices.Contains(names, name)) {
			out.Services[name] = slices.Min(services) // one name is enough, but always the same
		}
	}
	out.CurrentOn, out.KeptOn = map[string]string{}, map[string]string{}
	for _, name := range names {
		warning := placement.Elsewhere(name, node) // says so if the volume's data is on another node
		if warning == "" {
			continue
		}
		out.Warnings = append(out.Warnings, warning)
		if holder := placement.OtherHolder(name, node); holder != "" {
			out.CurrentOn[name] = placement.Name(holder)
		}
		if holder := placement.ServiceHolder(name, node); holder != "" {
			out.KeptOn[name] = placement.Name(holder)
		}
	}
	// The node stores the generation of each copy that is confirmed as the current one of its volume's main branch.
	out.Generations = map[string]uint64{}
	for _, name := range names {
		if c, _ := s.Volume(name, node); c.Current() && c.Branch == "" && !c.Missing && !c.Restored {
			out.Generations[name] = c.Generation
		}
	}
	return out
}
