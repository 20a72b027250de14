package daemon

import (
	"os"
	"slices"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/overlay/dns"
)

// upstreamNameServers returns the host's name servers, with those in systemd-resolved's file in place of its stub. If
// the file cannot be read, the stub's address stays, because another program may answer there.
func upstreamNameServers(s doctor.NameServers, file string) (out []string) {
	text, err := os.ReadFile(file)
	for _, server := range slices.Concat(s.Alive, s.Dead) { // whether or not they answer
		if err != nil || server.String() != dns.ResolvedStub {
			out = append(out, server.String())
			continue
		}
		for _, upstream := range dns.HostUpstreams(text) {
			out = append(out, upstream.Addr().String())
		}
	}
	return out
}
