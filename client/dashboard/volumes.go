package dashboard

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const (
	// The pause between two lists of the volumes is volumesPause, and pausePerVolume for each of them.
	volumesPause, pausePerVolume = time.Second, time.Millisecond
	// volumeRows is the maximum number of volumes in an answer to the page.
	volumeRows = 250
)

// volumes has the volumes of the cluster. They may be very many, so the stream has only their summary, and the page
// asks for the rows that it shows. list and sizes are replaced, never changed.
type volumes struct {
	list             []*pb.ClusterVolume // diverged and missing ones first, then those that services need
	sizes            map[string]*uint64  // by id
	listed, measured time.Time
	missing          string // the error of the last list
}

func (v volumes) summary() object {
	return object{
		"total": len(v.list), "listed": v.listed.UnixMilli(), "measured": v.measured.UnixMilli(), "missing": v.missing,
	}
}

// affectsVolumes reports whether an event may change the list. A task that writes to a volume causes an event of that.
func affectsVolumes(e *pb.Event) bool {
	return slices.Contains([]string{"volume", "service", "slot", "node"}, e.GetKind())
}

// followVolumes lists the volumes whenever they may have changed. After an error, the page keeps the last ones.
func (f *feed) followVolumes(ctx context.Context) {
	f.volumesStale.Store(true)
	for ; ctx.Err() == nil; sleep(ctx, volumesPause, nil) {
		if !f.volumesStale.Swap(false) {
			continue
		}
		call, cancel := context.WithTimeout(wire.AcceptOld(ctx), readTimeout)
		list, err := ops.ListClusterVolumes(call, f.api.control, "", false)
		cancel()
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			slices.SortStableFunc(list, func(a, b *pb.ClusterVolume) int { return cmp.Compare(rank(a), rank(b)) })
			f.update(func() { f.volumes.list, f.volumes.listed, f.volumes.missing = list, time.Now(), "" })
		default:
			f.volumesStale.Store(true)
			f.update(func() { f.volumes.missing = explain(err) })
		}
		sleep(ctx, time.Duration(len(list))*pausePerVolume, nil)
	}
}

func rank(v *pb.ClusterVolume) int {
	switch {
	case v.GetState() == "diverged" || v.GetState() == "missing":
		return 0
	case len(v.GetServices()) > 0:
		return 1
	}
	return 2
}

// findVolumes answers with volumes of the last list.
func (s *streams) findVolumes(w http.ResponseWriter, r *http.Request) {
	f := s.join()
	defer s.leave()
	f.mu.Lock()
	v := f.volumes
	f.mu.Unlock()
	reply(w, r, v.find(r.URL.Query()), nil)
}

// measureVolumes asks the nodes for the sizes. All open pages then show them.
func (s *streams) measureVolumes(w http.ResponseWriter, r *http.Request) {
	f := s.join()
	defer s.leave()
	list, err := ops.ListClusterVolumes(r.Context(), s.api.control, "", true)
	if err == nil {
		sizes := map[string]*uint64{}
		for _, v := range list {
			if size := v.GetSize(); size != nil {
				sizes[v.GetCopy().GetId()] = &size.Bytes
			}
		}
		f.update(func() { f.volumes.sizes, f.volumes.measured = sizes, time.Now() })
	}
	reply(w, r, object{}, err)
}

// find returns the number of volumes that match a node's id, a service's name and a search, and the first of them.
func (v volumes) find(query url.Values) object {
	node, service, words := query.Get("node"), query.Get("service"), strings.Fields(query.Get("search"))
	rows, found := []object{}, 0
	for _, c := range v.list {
		if !strings.HasPrefix(c.GetCopy().GetNode(), node) ||
			service != "" && !slices.Contains(c.GetServices(), service) || !hasWords(c, words) {
			continue
		}
		found++
		if found <= volumeRows {
			rows = append(rows, volumeOf(c, v.sizes[c.GetCopy().GetId()]))
		}
	}
	return object{"found": found, "rows": rows}
}

func hasWords(v *pb.ClusterVolume, words []string) bool {
	r := v.GetCopy().GetReport()
	texts := append([]string{r.GetName(), r.GetWriter(), v.GetNodeName(), v.GetState()}, v.GetServices()...)
	text := strings.ToLower(strings.Join(texts, " "))
	return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(text, word) })
}

func volumeOf(v *pb.ClusterVolume, size *uint64) object {
	c, r := v.GetCopy(), v.GetCopy().GetReport()
	return object{
		"id": c.GetId(), "name": r.GetName(), "node": short(c.GetNode()), "nodeName": v.GetNodeName(),
		"state": v.GetState(), "services": v.GetServices(), "size": size,
		"writing": r.GetWriting(), "writer": r.GetWriter(), "written": r.GetWritten().GetSeconds() * 1000,
	}
}
