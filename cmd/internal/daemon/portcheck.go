package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/swarmnet/swarmnet/agent"
	"github.com/swarmnet/swarmnet/doctor"
	doctorkernel "github.com/swarmnet/swarmnet/doctor/kernel"
	"github.com/swarmnet/swarmnet/internal/auth/ca"
)

// These are the remedies for a data path port that is in use. Their argument is a free port.
const (
	adviceForInit = "add `--data-path-port %d`"
	adviceForJoin = "free it, or make a new cluster with `cluster init --data-path-port %d`"
)

// checkPorts returns an error if other programs use the ports that a member needs. That is often Docker Swarm, which
// has the same defaults. The daemon does not choose other ports by itself, because the firewalls between the hosts must
// know them. adviceFormat is adviceForInit or adviceForJoin.
func (d *daemon) checkPorts(addrs addresses, needs ca.Needs, adviceFormat string) error {
	dataPath := needs.DataPathPort
	var problems []string
	local := record{Addresses: addrs}.addrsToBind()
	// VXLAN devices can share a port, so this tries to create one like that of the ingress network.
	vxlan, err := doctorkernel.VXLANPort(doctorkernel.Config{
		NetnsDir: filepath.Join(d.cfg.RunDir, "netns"), VTEP: local.VTEP, Port: dataPath, Ingress: needs.Ingress,
	})
	if err != nil {
		d.log.Warn("cannot tell whether the data path port is free", "err", err)
	}
	if vxlan.Holder != "" {
		problems = append(problems, fmt.Sprintf("UDP port %d for VXLAN is taken by %s: ", dataPath, vxlan.Holder)+
			fmt.Sprintf(adviceFormat, doctorkernel.FreePort(dataPath)))
	}
	gossipPort := uint16(d.cfg.GossipPort)
	if holder := doctorkernel.Holder(netip.AddrPortFrom(local.Host, gossipPort)); holder != "" {
		problems = append(problems, fmt.Sprintf("port %d for gossip is taken by %s: %s",
			gossipPort, holder, doctor.OtherGossipPort(doctorkernel.FreePort(gossipPort))))
	}
	if wireGuardPort := needs.EncryptionPort; wireGuardPort != 0 {
		holder := agent.UDPHolder(wireGuardPort)
		if wireGuardPort == gossipPort {
			holder = "this node's gossip"
		}
		if holder != "" {
			problems = append(problems, fmt.Sprintf("UDP port %d for encrypted networks is taken by %s: "+
				"free it, or choose another with `swarmnet cluster update --encryption-port`", wireGuardPort, holder))
		}
	}
	if problems == nil {
		return nil
	}
	return errors.New(strings.Join(problems, "; "))
}
