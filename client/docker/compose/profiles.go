package compose

import (
	"slices"
	"strings"
)

// active reports whether a service has no profiles, or one that is chosen.
func (r *reader) active(service *node) bool {
	chosen, _ := r.lookup("COMPOSE_PROFILES")
	profiles := service.get("profiles").strs()
	return len(profiles) == 0 || slices.ContainsFunc(strings.Split(chosen, ","), func(p string) bool {
		return p == "*" || slices.Contains(profiles, strings.TrimSpace(p))
	})
}

// refuseIfActive refuses a key, unless it turns out to be in a service that is left out. Only the merged files tell.
func (r *reader) refuseIfActive(p Problem) {
	if r.reading == "" {
		r.addRefusal(p)
		return
	}
	r.deferred[r.reading] = append(r.deferred[r.reading], p)
}

// judge reports the deferred refusals. Those of services that are left out need no action.
func (r *reader) judge(root *node) {
	for _, name := range root.get("services").names() {
		isActive := r.active(root.get("services", name))
		for _, p := range r.deferred[name] {
			if isActive {
				r.addRefusal(p)
			} else {
				r.decide(p.Place, "%s", p.Text)
			}
		}
	}
}
