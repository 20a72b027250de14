package model

import (
	"fmt"
	"maps"
)

// CheckChange refuses a spec that differs from the network's in a setting that cannot change. It ignores the subnets.
func (n Network) CheckChange(spec NetworkSpec) error {
	was := n.Spec
	vni, _ := spec.WantedVNI()
	sameOnLAN := spec.Internal == was.Internal && spec.IPv6 == was.IPv6 && spec.Encrypted == was.Encrypted &&
		maps.Equal(spec.Options, was.Options)
	var what string
	switch {
	case spec.Name != was.Name:
		what = "change its name"
	case spec.Driver != was.Driver || spec.LAN != was.LAN || spec.ConfigFrom != was.ConfigFrom:
		what = "change its driver"
	case spec.Ingress != was.Ingress:
		what = "change whether it is the ingress network"
	case vni != 0 && vni != n.VNI:
		what = "change its VNI"
	case spec.Multicast != was.Multicast:
		what = "change its multicast"
	case was.IPv6 && !spec.IPv6:
		what = "lose IPv6"
	case was.LAN && !sameOnLAN:
		what = "change more than its labels and attachable, because it is on a LAN"
	default:
		return nil
	}
	return fmt.Errorf("network %s cannot %s: make a network with another name", was.Name, what)
}
