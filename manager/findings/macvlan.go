package findings

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// ownNameServers reports the nodes whose name server is a task on a macvlan network that runs there, or may. The kernel
// passes no packets between a macvlan interface and its parent.
func (in Input) ownNameServers() (out []Finding) {
	for n := range in.View.Networks() {
		if !n.Spec.LAN {
			continue
		}
		for e := range in.View.EndpointsByNetwork(n.ID) {
			for node := range in.View.Shared().Nodes() {
				if f, ok := in.ownNameServer(node, n, e); ok {
					out = append(out, f)
				}
			}
		}
	}
	return out
}

func (in Input) ownNameServer(node *model.Node, n model.Network, e model.Endpoint) (Finding, bool) {
	servers := in.Round.Checkups[node.ID].GetNameServers()
	others := slices.DeleteFunc(slices.Clone(servers), func(server string) bool {
		return slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr().String() == server })
	})
	if len(others) == len(servers) {
		return Finding{}, false
	}
	const check, fix = "name-server", "give the host another name server, such as the router"
	t, _ := in.View.Task(e.Task)
	o := NodeObject(*node)
	what := fmt.Sprintf("its name server is %s on macvlan network %s", t.ServiceName, n.Spec.Name)
	here := what + ", which runs here: a host cannot reach its own macvlan containers"
	switch {
	case e.Node == node.ID && len(others) == 0:
		return o.wrong(check, here, fix), true
	case e.Node == node.ID:
		return o.note(check, here, ""), true
	}
	p := t.Spec.Placement
	mayCome := !t.Standalone() && p.Matcher()(*node) && in.View.CheckLinks(t.Networks, p, node) == nil
	return o.note(check, what+": the host loses DNS if that task moves here", fix), mayCome && len(others) == 0
}
