package taskview

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/doctor/pressure"
	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/model"
)

// Names has the names and addresses of the services that a node knows.
type Names struct {
	services map[networkName][]model.ServiceID
	owners   map[netip.Addr]model.ServiceID
}

type networkName struct {
	network model.NetworkID
	name    string // in lower case
}

// NamesOf returns the names of a node's assignments.
func NamesOf(set model.AssignmentSet) Names {
	n := Names{map[networkName][]model.ServiceID{}, map[netip.Addr]model.ServiceID{}}
	for id, s := range set.Services {
		for _, a := range s.Spec.Networks {
			for _, name := range append([]string{s.Spec.Name}, a.Aliases...) {
				key := networkName{a.Network, strings.ToLower(name)}
				n.services[key] = append(n.services[key], id)
			}
		}
		for _, vip := range s.VIPs {
			n.owners[vip.Addr] = id
		}
	}
	for _, e := range set.Endpoints {
		for _, prefix := range e.Addrs {
			n.owners[prefix.Addr()] = e.Service
		}
	}
	return n
}

// compare returns the entries of a task's files that keep it from resolving the names of services.
func (n Names) compare(root rootdir.Root, t model.Task) (out []pressure.Symptom) {
	if t.Standalone() || len(t.Attachments()) == 0 { // an engine writes the files of its own containers
		return nil
	}
	if server := firstNameServer(root); bypassesResolver(server) {
		out = append(out, pressure.Symptom{Kind: pressure.OtherResolver, Subject: server.WithZone("").String()})
	}
	shortHostname, _, _ := strings.Cut(t.Spec.Hostname, ".")
	for _, fields := range entries(root, "/etc/hosts") {
		addr, err := netip.ParseAddr(fields[0])
		for _, name := range fields[1:] {
			if err != nil || !n.shadows(t, name, addr) {
				continue
			}
			s := pressure.Symptom{Kind: pressure.HostsEntry, Subject: name + ":" + addr.WithZone("").String()}
			if name == t.Spec.Hostname || name == shortHostname {
				s = pressure.Symptom{Kind: pressure.Hostname, Subject: name}
			}
			if len(out) < mostStrains && !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

// shadows reports whether name belongs to another service on a task's networks, and addr does not.
func (n Names) shadows(t model.Task, name string, addr netip.Addr) bool {
	var named []model.ServiceID
	for _, a := range t.Attachments() {
		named = append(named, n.services[networkName{a.Network, strings.ToLower(name)}]...)
	}
	ofOther := len(named) > 0 && !slices.Contains(named, t.Service) && name != "localhost"
	return ofOther && !slices.Contains(named, n.owners[addr])
}

func firstNameServer(root rootdir.Root) netip.Addr {
	for _, fields := range entries(root, "/etc/resolv.conf") {
		if addr, err := netip.ParseAddr(fields[1]); err == nil && fields[0] == "nameserver" {
			return addr
		}
	}
	return netip.Addr{}
}

func bypassesResolver(server netip.Addr) bool {
	ownCache := server.String() == "127.0.0.1" || server == netip.IPv6Loopback() // it may forward to the resolver
	return server.IsValid() && !ownCache && server != netip.MustParseAddrPort(model.ResolverAddr).Addr()
}

// entries returns the words of a file's lines that have at least two, without comments.
func entries(root rootdir.Root, file string) (out [][]string) {
	text, _ := root.Read(file, fileBytes)
	for line := range strings.Lines(string(text)) {
		truncated := len(text) == fileBytes && !strings.HasSuffix(line, "\n")
		line, _, _ = strings.Cut(line, "#")
		if fields := strings.Fields(line); len(fields) > 1 && !truncated {
			out = append(out, fields)
		}
	}
	return out
}
