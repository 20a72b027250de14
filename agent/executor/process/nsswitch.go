package process

import (
	"slices"
	"strings"
)

// glibc reaches nscd and systemd-resolved by sockets in the file system. Both run on the host's network, and know
// neither the cluster's names nor the task's hosts file.
const (
	nscdDir      = "/var/run/nscd"
	nsswitchFile = "nsswitch.conf"
)

// nsswitch returns the host's nsswitch.conf for a workload: host names come from its hosts file, then from its
// resolver, then from the host's other sources except systemd-resolved.
func nsswitch(host string) string {
	var out strings.Builder
	sources := []string{"files", "dns"}
	for line := range strings.Lines(host) {
		setting, _, _ := strings.Cut(line, "#")
		database, list, _ := strings.Cut(setting, ":")
		if strings.TrimSpace(database) != "hosts" {
			out.WriteString(strings.TrimSuffix(line, "\n") + "\n")
			continue
		}
		for part := range strings.SplitSeq(list, "]") {
			names, _, _ := strings.Cut(part, "[") // an action such as [NOTFOUND=return] would end the search early
			for name := range strings.FieldsSeq(names) {
				if name != "resolve" && !slices.Contains(sources, name) {
					sources = append(sources, name)
				}
			}
		}
	}
	return out.String() + "hosts: " + strings.Join(sources, " ") + "\n"
}
