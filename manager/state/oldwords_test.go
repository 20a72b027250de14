package state

import (
	"strings"
	"testing"
)

func TestOldWordsSaySandboxWhereLevel4Did(t *testing.T) {
	today := strings.NewReplacer("sandboxes", "containers", "sandbox", "container")
	for _, old := range []string{
		`"x" is not the id of a sandbox`,
		"sandbox my-containers is on another node",
		"sandbox a is on network app already",
		"sandbox a has joined service db",
		"in use by sandbox a on node n1, sandbox container on node n2",
		"no sandbox can be on it", "no sandbox of node n1 can join", "so no sandbox could join service db",
		"by which sandboxes could join", "and sandboxes join external services only", "as sandboxes have joined it",
		"which a sandbox can ask for", "only a sandbox's health check", "the sandboxes of an external service",
		"service's sandboxes are not the managers' to choose: publish it with the sandbox",
		"set the arguments of its container", "it has no containerd", "service container is global",
	} {
		results := inOldWords([]Result{{Err: &Rejection{Message: today.Replace(old)}}})
		if got := results[0].Err.Message; got != old {
			t.Errorf("got %q, want %q", got, old)
		}
	}
}
