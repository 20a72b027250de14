package compose

import (
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/model"
)

const containerPrefix = "container:"

// networkMode returns the key in which restateNetworkMode keeps none or service:KEY, or nil.
func networkMode(service *node) *node {
	if mode := service.get("x-swarmnet", "network-mode"); !isDefaultMode(mode) {
		return mode
	}
	return nil
}

// isDefaultMode reports whether a network_mode says that a service has networks of its own.
func isDefaultMode(mode *node) bool { return mode.str() == "bridge" || mode.str() == "default" }

// ownerByContainerName returns service:KEY for a network_mode of the form container:NAME.
func (d *Document) ownerByContainerName(mode *node) string {
	name := strings.TrimPrefix(mode.text, containerPrefix)
	services := d.root.get("services")
	for _, key := range services.names() {
		s := services.get(key)
		if d.r.spend(mode.Place, 1, 0) && name != "" && s.get("container_name").str() == name && d.r.active(s) {
			return model.SidecarPrefix + key
		}
	}
	return mode.text
}

// modeAttachments is attachments for a service with a networkMode.
func (b *builder) modeAttachments(service *node) []swarm.NetworkAttachmentConfig {
	n := networkMode(service)
	mode := n.text
	key, isSidecar := strings.CutPrefix(mode, model.SidecarPrefix)
	switch owner := b.root.get("services", key); {
	case service.get("networks") != nil:
		b.refuse(n.Place, "a service has network_mode or networks: keep one")
	case mode == model.DriverNone:
	case strings.HasPrefix(mode, containerPrefix):
		b.refuse(n.Place, "no service of the stack has that container_name: put both into one stack")
	case !isSidecar:
		b.refuse(n.Place, "expected host, none, service:NAME or container:NAME")
	case owner == nil || !b.active(owner):
		b.refuse(n.Place, "the stack has no active service %q", key)
	case strings.HasPrefix(networkMode(owner).str(), model.SidecarPrefix):
		b.refuse(n.Place, "%s is a sidecar itself: name the service that has the network", key)
	default:
		mode = model.SidecarPrefix + b.serviceName(key)
	}
	return []swarm.NetworkAttachmentConfig{dockerspec.ModeAttachment(mode)}
}

// followOwners gives each sidecar the mode and replicas of its owner, as the managers will.
func (b *builder) followOwners(services []Service) {
	for i := range services {
		s := &services[i]
		name := s.Spec.Task.SidecarOf()
		if name == "" {
			continue
		}
		at := slices.IndexFunc(services, func(o Service) bool { return o.Spec.Name == name })
		if at < 0 { // it was refused
			continue
		}
		owner := services[at].Spec
		chosen := s.Spec.Mode != model.Replicated || s.Spec.Replicas != 1 || s.node.get("deploy", "replicas") != nil
		differs := s.Spec.Mode != owner.Mode || s.Spec.Replicas != owner.Replicas
		switch {
		case owner.Mode.IsJob():
			b.refuse(networkMode(s.node).Place, "%s is a job, which cannot have sidecars", name)
		case chosen && differs:
			b.refuse(s.At("deploy"), "a sidecar has one task for each task of %s: set mode and replicas there", name)
		}
		s.Spec.Mode = owner.Mode
		s.Spec.Replicas = owner.Replicas
	}
}
