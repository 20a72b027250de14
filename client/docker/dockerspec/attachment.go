package dockerspec

import (
	"net/netip"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// Swarm has no field for the addresses of a service, so they are options of its attachment.
const optionIP, optionIP6 = "swarmnet.ip", "swarmnet.ip6"

func (r *reader) network(field string, n swarm.NetworkAttachmentConfig) model.NetworkAttachment {
	a := model.NetworkAttachment{Network: model.NetworkID(n.Target), Aliases: texts(n.Aliases)}
	others := labels(n.DriverOpts)
	for _, option := range []string{optionIP, optionIP6} {
		text := others[option]
		delete(others, option)
		if text == "" {
			continue
		}
		addr, err := netip.ParseAddr(text)
		if err != nil || addrOption(addr) != option {
			r.refuse(field+".DriverOpts", "%s=%q is not an IP address of that family", option, text)
		}
		a.ChosenAddrs = append(a.ChosenAddrs, addr)
	}
	r.passes(len(others) > 0, field+".DriverOpts", "an option for the network's driver")
	return a
}

// keepAddresses keeps the old addresses on the networks for which a client names none, because most clients do not know
// the options. An empty value removes them.
func keepAddresses(list []model.NetworkAttachment, asked []swarm.NetworkAttachmentConfig,
	old []model.NetworkAttachment) {
	for i := range min(len(list), len(asked)) {
		_, names4 := asked[i].DriverOpts[optionIP]
		_, names6 := asked[i].DriverOpts[optionIP6]
		for _, was := range old {
			if was.Network == list[i].Network && !names4 && !names6 {
				list[i].ChosenAddrs = was.ChosenAddrs
			}
		}
	}
}

func attachmentTo(a model.NetworkAttachment) swarm.NetworkAttachmentConfig {
	options := map[string]string{}
	for _, addr := range a.ChosenAddrs {
		options[addrOption(addr)] = addr.String()
	}
	return swarm.NetworkAttachmentConfig{
		Target: string(a.Network), Aliases: texts(a.Aliases), DriverOpts: labels(options),
	}
}

func addrOption(a netip.Addr) string {
	if a.Is6() {
		return optionIP6
	}
	return optionIP
}
