package stackscope

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// firstFreePort is the lowest port that needs no grant.
const firstFreePort = 1024

// daemonPorts are the default ports of the managers, gossip and metrics. A node that does not listen on one yet may
// need it after a promotion or a restart.
var daemonPorts = []uint16{2377, 4747, 7946, 9747}

// CheckService checks the name and all settings of a service.
func (h Holder) CheckService(spec model.ServiceSpec, c Cluster) error {
	s := subject{h, "service", spec.Name}
	if !spec.Mode.OwnsTasks() {
		return s.refuse("be external")
	}
	if err := s.checkObject(spec, spec.Labels); err != nil {
		return err
	}
	if err := s.checkTask(spec.Task); err != nil {
		return err
	}
	if err := s.checkTaskLabels(spec.Task); err != nil {
		return err
	}
	if err := s.checkNetworks(spec, c); err != nil {
		return err
	}
	cluster, _ := c.Cluster()
	for _, p := range spec.Ports {
		if err := s.checkPort(p, cluster.Spec); err != nil {
			return err
		}
	}
	return nil
}

func (s subject) checkTaskLabels(t model.TaskSpec) error {
	for _, m := range t.Mounts {
		if m.Volume == nil {
			continue
		}
		if err := s.checkLabels(m.Volume.Labels); err != nil {
			return err
		}
	}
	return s.checkLabels(t.Labels)
}

func (s subject) checkNetworks(spec model.ServiceSpec, c Cluster) error {
	// A sidecar has the networks of its owner, to which an admin may have given others. An owner is no sidecar itself.
	if owner, exists := c.ServiceByName(spec.Task.SidecarOf()); exists && owner.Spec.Task.SidecarOf() == "" {
		spec.Networks, spec.Task.NetworkMode = owner.Spec.Networks, owner.Spec.Task.NetworkMode
	}
	if len(spec.Networks) == 0 && spec.Task.NetworkMode == "" {
		return fmt.Errorf("service %s may not use its node's default bridge with the certificate %s: "+
			"give it a network of stack %s", s.name, s.Name, s.stack())
	}
	for _, a := range spec.Networks {
		n, _ := c.Network(a.Network)
		if err := s.checkAttachment(n); err != nil {
			return err
		}
		if s.isInSameStack(n.Spec.Name) {
			continue
		}
		for _, name := range append([]string{spec.Task.Hostname}, a.Aliases...) {
			if err := s.checkSharedName(name, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAttachment checks the use of a network. n is zero for one that the cluster does not have.
func (s subject) checkAttachment(n model.Network) error {
	if n.ID == "" {
		return s.refuse("use a network of its host")
	}
	return s.checkUse(model.GrantNetwork, n.Spec.Name)
}

// checkSharedName refuses a name by which a service could get the clients of another stack, or of a public site.
func (s subject) checkSharedName(name string, n model.Network) error {
	isForeign := strings.Contains(name, "_") && !s.isInSameStack(name)
	if !isForeign && !strings.ContainsAny(name, ".{") {
		return nil
	}
	return fmt.Errorf("service %s may not have the name %s on the shared network %s with the certificate %s: "+
		"choose an alias or a hostname without _, . and placeholders", s.name, name, n.Spec.Name, s.Name)
}

func (s subject) checkPort(p model.PortSpec, cluster model.ClusterSpec) error {
	number := strconv.Itoa(int(p.Published))
	isTunnel := p.Published == cluster.DataPathPort || p.Published == cluster.Encryption.WithDefaults().Port
	action := "publish port " + number
	switch {
	case p.Published == 0 && (p.Mode == model.PublishHost || p.Floats()):
		return fmt.Errorf("service %s may publish port %d in host mode or on a floating IP only under a fixed number: "+
			"the certificate %s needs `--allow port=` for that", s.name, p.Target, s.Name)
	case p.Published == 0:
		return nil
	case slices.Contains(daemonPorts, p.Published), isTunnel && p.Protocol == model.UDP:
		return s.refuse("publish the daemons' port " + number)
	case s.AllowsPort(p.Published):
		return nil
	case p.Mode == model.PublishHost:
		action += " in host mode"
	case p.Floats():
		action += " on a floating IP"
	case p.Published >= firstFreePort:
		return nil
	}
	return s.lacks(model.GrantPort.Of(number), action)
}
