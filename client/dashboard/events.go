package dashboard

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/internal/util/series"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// eventLimits count the cluster's events on the page.
var eventLimits = series.Limits{Room: 400, Ends: 3}

// followEvents collects events, beginning with past ones, until the stream breaks.
func (f *feed) followEvents(ctx context.Context) {
	stream, err := f.api.control.Events(ctx, &pb.EventsRequest{SinceTime: &timestamppb.Timestamp{}, BriefPast: true})
	if err != nil {
		return // run reports that the manager does not answer
	}
	for first := true; ; first = false {
		e, err := stream.Recv()
		if err != nil {
			return
		}
		if first || affectsVolumes(e) { // events may have been lost before the first
			f.volumesStale.Store(true)
		}
		f.update(func() {
			if first {
				f.events = series.History[*pb.Event]{}
			}
			if isNews(e) {
				topic := cmp.Or(e.GetTopic(), nameOf(e))
				f.events.Add(e, e.GetKind()+" "+topic, e.GetAt().AsTime(), 1, eventLimits)
			}
		})
	}
}

// isNews reports whether an event says something that no other one does.
func isNews(e *pb.Event) bool {
	announcesRemoval := func(c *pb.FieldChange) bool { return c.GetField() == "Removing" }
	return e.GetSeverity() != "routine" && !slices.ContainsFunc(e.GetChanges(), announcesRemoval)
}

func nameOf(e *pb.Event) string {
	if e.GetKind() == "slot" {
		return "" // it is an id, and the summary has the name
	}
	name := strings.TrimSuffix(e.GetName(), "."+e.GetId())
	if i := strings.LastIndex(name, "."); e.GetNodeName() != "" && i > 0 && model.ValidID(name[i+1:]) {
		return name[:i+1] + e.GetNodeName() // a task of a global service
	}
	return name
}

var actionVerbs = map[string]string{"create": "created", "update": "changed", "remove": "removed"}

func eventOf(e *pb.Event, place series.Place) object {
	verb, detail, _ := strings.Cut(e.GetSummary(), ": ")
	if e.GetAction() == "update" {
		detail = cmp.Or(detail, changesOf(e))
	}
	if rest, ok := strings.CutPrefix(e.GetDetail(), e.GetKind()+" "); ok && verb+detail == "" {
		_, detail, _ = strings.Cut(rest, " ") // KIND NAME DETAILS
	}
	if e.GetAction() == "remove" {
		detail = ""
	}
	failure, tone := e.GetSeverity() == "failure", idle
	if failure {
		tone = failed
	}
	o := object{
		"at": e.GetAt().AsTime().UnixMilli(), "revision": e.GetRevision(), "kind": e.GetKind(),
		"object": short(e.GetId()), "name": nameOf(e), "node": e.GetNodeName(),
		"level": tone.String(), "verb": cmp.Or(verb, actionVerbs[e.GetAction()]), "detail": detail,
	}
	if user := userOf(e); user != "" {
		o["by"] = user
	}
	switch { // the overview shows only the last of a series of tasks, and its first failure
	case e.GetKind() != "task", place.First && (place.Last || failure):
	case place.Last:
		o["since"] = place.Began.UnixMilli()
	default:
		o["folded"] = true
	}
	return o
}

// userOf returns who has made a change, or an empty string if the cluster has made it by itself.
func userOf(e *pb.Event) string {
	if name, remote := strings.CutPrefix(e.GetActor(), "admin:"); remote {
		return name
	}
	origin := e.GetOrigin()
	if e.GetActor() != "local" || origin.GetVia() == "" {
		return ""
	}
	_, name, _ := strings.Cut(strings.TrimSuffix(origin.GetFrom(), ")"), "(") // uid=1000(alice)
	return cmp.Or(name, origin.GetFrom(), "a user") + " on " + origin.GetVia()
}

// plainSettings are the settings, or groups of them, whose texts the page may show. Others may contain secrets.
var plainSettings = strings.Fields(`AddrPools Affinity AllowFrom AllowTo Availability Balance Constraints Encryption
	EndpointMode IPAM IPs Interface Mode Name Networks Ports Prefer Role Rollback Update
	Task.Container.Pull Task.DNS Task.Hostname Task.NetworkMode Task.Placement Task.Resources Task.Restart
	Task.StopSignal Task.Ulimits Task.User`)

// isPlain reports whether the page may show the values of a change. Switches, numbers and durations need no entry in
// plainSettings, unless they are the values of labels, options or variables.
func isPlain(c *pb.FieldChange) bool {
	covers := func(setting string) bool { return strings.HasPrefix(c.GetField()+".", setting+".") }
	hasKey := strings.Contains(c.GetField(), "[")
	return !hasKey && (slices.ContainsFunc(plainSettings, covers) || isScalar(c.GetOld()) && isScalar(c.GetNew()))
}

func isScalar(value string) bool {
	_, notNumber := strconv.ParseInt(value, 10, 64)
	_, notDuration := time.ParseDuration(value)
	return value == "" || value == "true" || value == "false" || notNumber == nil || notDuration == nil
}

func changesOf(e *pb.Event) string {
	var texts []string
	for _, c := range e.GetChanges() {
		if c.GetField() == "Task.Container.Image" { // it comes first, because the page cuts long lines
			texts = slices.Insert(texts, 0, "Image "+imageChange(c.GetOld(), c.GetNew()))
			continue
		}
		text, _, _ := strings.Cut(c.GetField(), "[")
		if isPlain(c) {
			text += " " + cmp.Or(c.GetOld(), "none") + " → " + cmp.Or(c.GetNew(), "none")
		}
		texts = append(texts, strings.TrimPrefix(strings.TrimPrefix(text, "Task."), "Container."))
	}
	return strings.Join(slices.Compact(texts), ", ")
}

// imageChange names two images as briefly as tells them apart.
func imageChange(before, after string) string {
	was, wasDigest := briefImage(before)
	is, isDigest := briefImage(after)
	if was == is {
		was, is = was+wasDigest, is+isDigest
	}
	if path.Dir(was) == path.Dir(is) {
		was, is = path.Base(was), path.Base(is)
	}
	return was + " → " + is
}

// briefImage returns an image's name with its tag, and "@" with the start of its digest, if it has one.
func briefImage(image string) (name, digest string) {
	ref, err := model.ParseImage(image)
	if err != nil {
		return cmp.Or(image, "none"), ""
	}
	if _, hex, pinned := strings.Cut(ref.Digest, ":"); pinned {
		digest = "@" + model.ShortID(hex)
	}
	ref.Digest = ""
	return ref.String(), digest
}
