// Package dnsnames tells to which stack or project a name belongs, and which aliases are only fallbacks.
//
// The aliases that a stack derives from container_name and links are fallbacks: they yield to the other names on a
// client's networks. A stack's service lists its explicit aliases, then its key, then its fallbacks. Every
// release has stored them in that order, and Docker's clients end with the key. So no field has to mark fallbacks, and
// the rule also covers services that an earlier release has deployed.
package dnsnames

import (
	"cmp"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// These are Docker's labels for the name of an object's stack, and of its Compose project.
const (
	LabelStack   = "com.docker.stack.namespace"
	LabelProject = "com.docker.compose.project"
)

// Deployment returns the stack or project of a service or container with these labels, or "". Its members find each
// other's names first.
func Deployment(labels map[string]string) string {
	return cmp.Or(labels[LabelStack], labels[LabelProject])
}

// Split divides the aliases that a service, or one of its tasks, has on one network. The results share memory with
// aliases. A service outside a stack has no fallbacks.
func Split(s *model.ServiceSpec, aliases []string) (regular, fallbacks []string) {
	stack := s.Labels[LabelStack]
	key, scoped := strings.CutPrefix(s.Name, stack+"_")
	if stack == "" || !scoped {
		return aliases, nil
	}
	for i, alias := range slices.Backward(aliases) { // an explicit alias may repeat the key
		if strings.ReplaceAll(alias, ".", "-") == key { // a service's name has hyphens for the dots of its key
			return aliases[:i+1], aliases[i+1:]
		}
	}
	return aliases, nil
}
