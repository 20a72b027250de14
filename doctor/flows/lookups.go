package flows

import (
	"maps"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/tally"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxNames bounds the unresolved names of a sandbox. Further ones count as Others.
const maxNames = 64

// Lookups has the names that sandboxes have failed to resolve.
type Lookups map[model.TaskID]map[string]*lookup

type lookup struct {
	unread uint64 // failures that no History has yet
	inARow uint64
	last   time.Time
	probes int // running lookups of traces, whose failures are not the sandbox's
}

// Note records the result of a lookup.
func (l Lookups) Note(sandbox model.TaskID, name string, resolved bool, now time.Time) {
	if at := strings.LastIndexByte(name, '@'); at >= 0 { // a URL that is mistaken for a name may have a password
		name = "***" + name[at:]
	}
	entry := l[sandbox][name]
	if resolved {
		if entry != nil {
			entry.inARow = 0
		}
		return
	}
	if entry == nil && len(l[sandbox]) >= maxNames {
		name = Others.Name
	}
	entry = l.entry(sandbox, name)
	if entry.probes == 0 {
		entry.unread++
		entry.inARow++
		entry.last = now
	}
}

func (l Lookups) entry(sandbox model.TaskID, name string) *lookup {
	if l[sandbox] == nil {
		l[sandbox] = map[string]*lookup{}
	}
	if l[sandbox][name] == nil {
		l[sandbox][name] = &lookup{}
	}
	return l[sandbox][name]
}

// Take returns the failures of a sandbox since the last call, for History.Read. It forgets idle names.
func (l Lookups) Take(sandbox model.TaskID, now time.Time) (out []tally.Counter) {
	for name, entry := range l[sandbox] {
		if entry.unread > 0 {
			out = append(out, tally.Counter{Place: tally.Resolver, Name: name, Count: entry.unread, Last: entry.last})
			entry.unread = 0
		}
	}
	maps.DeleteFunc(l[sandbox], func(_ string, entry *lookup) bool { return now.Sub(entry.last) > failingFor })
	if len(l[sandbox]) == 0 {
		delete(l, sandbox)
	}
	return out
}

// Failing returns the names that a sandbox keeps failing to resolve.
func (l Lookups) Failing(sandbox model.TaskID, now time.Time) (out []*pb.FailingTarget) {
	for name, entry := range l[sandbox] {
		if name != Others.Name && entry.inARow >= leastFailures && now.Sub(entry.last) <= failingFor {
			out = append(out, &pb.FailingTarget{Name: name, Lookups: entry.inARow})
		}
	}
	return worst(out)
}

// Probing is like History.Probing.
func (l Lookups) Probing(sandbox model.TaskID, name string) (done func()) {
	entry := l.entry(sandbox, name)
	entry.probes++
	return func() { entry.probes-- }
}
