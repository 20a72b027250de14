package findings

import (
	"fmt"
	"slices"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/model"
)

// differs reports a difference between a task's view and its spec. All are notes, because the program may not need
// the name or the mount. ok is false for other symptoms.
func differs(s model.Service, m pressure.Symptom) (f Finding, ok bool) {
	o := ServiceObject(s)
	switch m.Kind {
	case pressure.HostsEntry:
		fix := "remove it from the file that is mounted there"
		same := func(h model.HostEntry) bool { return fmt.Sprint(h.Name, ":", h.Addr) == m.Subject }
		if slices.ContainsFunc(s.Spec.Task.Hosts, same) {
			fix = update(s, "--host-rm", m.Subject)
		} else if len(s.Spec.Task.Hosts) > 0 {
			fix = "remove it with " + update(s, "--host-rm", "NAME:ADDRESS")
		}
		return o.note("names", "the entry "+m.Subject+" of its /etc/hosts hides the service of that name", fix), true
	case pressure.Hostname:
		return o.note("names", "its hostname hides the service "+m.Subject+": that name resolves to the task itself",
			update(s, "--hostname", "NAME")), true
	case pressure.OtherResolver:
		if s.Spec.Task.AdministersNetwork() && !mountsResolvConf(s.Spec.Task) { // a VPN sets its own server
			return Finding{}, false
		}
		return o.note("names", "its /etc/resolv.conf names "+m.Subject+", and bypasses the built-in resolver",
			"remove any mount over that file, and set name servers with "+update(s, "--dns", "ADDRESS")), true
	}
	found, fix := m.OfMount()
	if m.Kind == pressure.Replaced || m.Kind == pressure.Deleted || m.Kind == pressure.NotAFile {
		fix += "; " + update(s, "--force") + " mounts it again"
	}
	return o.note("mounts", found, fix), found != ""
}

func mountsResolvConf(t model.TaskSpec) bool {
	return slices.ContainsFunc(t.Mounts, func(m model.Mount) bool { return m.Target == "/etc/resolv.conf" })
}
