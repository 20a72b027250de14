package daemon

import (
	"maps"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/agent/local"
	"github.com/swarmnet/swarmnet/internal/spec/petname"
	"github.com/swarmnet/swarmnet/model"
)

// generatedNames keeps concurrent requests from choosing the same name for their sandboxes. The store cannot choose it,
// because the request for endpoints gives the name to the managers first. The zero value is ready to use.
type generatedNames struct {
	mu       sync.Mutex
	reserved map[string]bool
}

// reserve returns a free name. It reads the state under the lock, so it cannot miss a name that was just stored and
// released.
func (g *generatedNames) reserve(id model.TaskID, read func() local.State) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.reserved == nil {
		g.reserved = map[string]bool{}
	}
	taken := maps.Clone(g.reserved)
	for _, sb := range read().Sandboxes {
		taken[strings.ToLower(sb.Spec.Name)] = true
	}
	name := petname.Free(string(id), taken)
	g.reserved[name] = true
	return name
}

func (g *generatedNames) release(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.reserved, name)
}
