package project

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/spec/buildx"
)

// projectFilter finds the project in the filters with which Compose lists its containers.
var projectFilter = regexp.MustCompile(`"` + regexp.QuoteMeta(ops.ProjectLabel) + `=([^"]+)"`)

// withNotes prints the notes that follow from Compose's requests. So they need no understanding of its command line.
func (l Launcher) withNotes(api http.Handler) http.Handler {
	var located sync.Once
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		project := projectFilter.FindStringSubmatch(r.URL.Query().Get("filters"))
		if project != nil && l.NodeOmitted {
			located.Do(func() { l.noteOtherNode(r.Context(), project[1]) })
		}
		if r.Method == http.MethodPost && strings.Contains(r.URL.Path, "/containers/"+buildx.Prefix) {
			l.noteBuild("")
		}
		api.ServeHTTP(w, r)
	})
}

// noteOtherNode names the nodes of a project that has no container on this node.
func (l Launcher) noteOtherNode(ctx context.Context, project string) {
	own, err := l.Client.Sandboxes(ctx)
	ofProject := func(s ops.Sandbox) bool { return s.Spec.Task.Labels[ops.ProjectLabel] == project }
	if err != nil || slices.ContainsFunc(own, ofProject) {
		return
	}
	if nodes := l.Client.NodesOfProject(ctx, project); nodes != nil {
		l.Note(fmt.Sprintf("project %s is on %s, but this command acts on %s: use `swarmnet --node %s compose`",
			project, strings.Join(nodes, ", "), l.Node.GetHostname(), nodes[0]))
	}
}

// noteBuild says once that the node builds, because a laptop whose Docker is merely stopped would compile on a server.
func (l Launcher) noteBuild(because string) {
	l.buildNoted.Do(func() { l.Note("building on node " + l.Node.GetHostname() + " with buildx" + because) })
}
