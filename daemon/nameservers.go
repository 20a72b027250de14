package daemon

import (
	"os"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/doctor"
)

// finalNameServers returns the host's name servers, with those of systemd-resolved in place of its stub.
func finalNameServers(s doctor.NameServers) (out []string) {
	for _, server := range slices.Concat(s.Alive, s.Dead) {
		if server.String() != "127.0.0.53" {
			out = append(out, server.String())
			continue
		}
		text, _ := os.ReadFile("/run/systemd/resolve/resolv.conf") // another program may have the stub's address
		for line := range strings.Lines(string(text)) {
			if addr, ok := strings.CutPrefix(line, "nameserver "); ok {
				out = append(out, strings.TrimSpace(addr))
			}
		}
	}
	return out
}
