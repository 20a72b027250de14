package state

import (
	"github.com/swarmnet/swarmnet"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// Kind is the type of an object. It is a part of the state's hash, so it never changes.
type Kind string

const (
	KindCluster   Kind = "cluster"
	KindNode      Kind = "node"
	KindNetwork   Kind = "network"
	KindService   Kind = "service"
	KindTask      Kind = "task"
	KindEndpoint  Kind = "endpoint"
	KindAdminCert Kind = "admin-cert"
	KindSlot      Kind = "slot"
	KindFloating  Kind = "address"
	KindVolume    Kind = "volume"
	KindImage     Kind = "image"
	KindSecret    Kind = "secret" // configs and logins are stored as such, too; their events have their own kinds
)

// objects has the stored objects of each kind, by id.
type objects struct {
	clusters   table[*item[swarmnet.Cluster]] // at most one
	networks   table[*item[swarmnet.Network]]
	nodes      table[*item[swarmnet.Node]]
	services   table[*item[swarmnet.Service]]
	tasks      table[*item[swarmnet.Task]]
	endpoints  table[*item[swarmnet.Endpoint]]
	adminCerts table[*item[swarmnet.AdminCert]]
	slots      table[*item[swarmnet.Slot]]
	secrets    table[*item[swarmnet.Secret]]
	floating   table[*item[swarmnet.FloatingAddress]]
	volumes    table[*item[swarmnet.VolumeCopy]]
	imageTags  table[*item[swarmnet.ImageTag]]
}

// kinds describes the stored kinds, in the order of a snapshot. Networks precede the objects that hold their addresses.
var kinds = []kind{
	&kindOf[swarmnet.Cluster, *pb.Cluster]{
		name: KindCluster, to: wire.ClusterToProto, from: wire.ClusterFromProto,
		table:   func(s *State) *table[*item[swarmnet.Cluster]] { return &s.clusters },
		key:     func(v *swarmnet.Cluster) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		stamped: stampCluster,
		stored:  func(x *tx, _, now *item[swarmnet.Cluster]) { x.s.cluster = now },
	},
	&kindOf[swarmnet.Network, *pb.Network]{
		name: KindNetwork, to: wire.NetworkToProto, from: wire.NetworkFromProto,
		table:    func(s *State) *table[*item[swarmnet.Network]] { return &s.networks },
		key:      func(v *swarmnet.Network) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:    func(v swarmnet.Network) string { return v.Spec.Name },
		settings: []string{"Spec"}, entries: networkEntries, stored: followPools,
	},
	&kindOf[swarmnet.Node, *pb.Node]{
		name: KindNode, to: wire.NodeToProto, from: wire.NodeFromProto,
		table:    func(s *State) *table[*item[swarmnet.Node]] { return &s.nodes },
		key:      func(v *swarmnet.Node) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:    swarmnet.Node.Name,
		settings: []string{"Spec"}, entries: nodeEntries, sameEntries: sameNodeEntries, stamped: stampNode,
	},
	&kindOf[swarmnet.Service, *pb.Service]{
		name: KindService, to: wire.ServiceToProto, from: wire.ServiceFromProto,
		table:    func(s *State) *table[*item[swarmnet.Service]] { return &s.services },
		key:      func(v *swarmnet.Service) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:    func(v swarmnet.Service) string { return v.Spec.Name },
		settings: []string{"Spec", "Removing"}, entries: serviceEntries, stamped: stampService,
	},
	&kindOf[swarmnet.Task, *pb.Task]{
		name: KindTask, to: wire.TaskToProto, from: wire.TaskFromProto,
		table:   func(s *State) *table[*item[swarmnet.Task]] { return &s.tasks },
		key:     func(v *swarmnet.Task) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:   swarmnet.Task.Name,
		entries: taskEntries, restored: shareSpec, stored: followUsage,
	},
	&kindOf[swarmnet.Endpoint, *pb.Endpoint]{
		name: KindEndpoint, to: wire.EndpointToProto, from: wire.EndpointFromProto,
		table:   func(s *State) *table[*item[swarmnet.Endpoint]] { return &s.endpoints },
		key:     func(v *swarmnet.Endpoint) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:   func(v swarmnet.Endpoint) string { return swarmnet.ShortID(v.ID) },
		entries: endpointEntries,
	},
	&kindOf[swarmnet.AdminCert, *pb.AdminCert]{
		name: KindAdminCert, to: wire.AdminCertToProto, from: wire.AdminCertFromProto,
		table:    func(s *State) *table[*item[swarmnet.AdminCert]] { return &s.adminCerts },
		key:      func(v *swarmnet.AdminCert) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		title:    func(v swarmnet.AdminCert) string { return v.Name },
		settings: []string{"Revoked"},
	},
	&kindOf[swarmnet.Slot, *pb.Slot]{
		name: KindSlot, to: wire.SlotToProto, from: wire.SlotFromProto,
		table:   func(s *State) *table[*item[swarmnet.Slot]] { return &s.slots },
		key:     func(v *swarmnet.Slot) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		title:   func(v swarmnet.Slot) string { return v.ID },
		entries: slotEntries,
	},
	&kindOf[swarmnet.Secret, *pb.Secret]{
		name: KindSecret, to: wire.SecretToProto, from: wire.SecretFromProto,
		table:    func(s *State) *table[*item[swarmnet.Secret]] { return &s.secrets },
		key:      func(v *swarmnet.Secret) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:    func(v swarmnet.Secret) string { return v.Name },
		shownAs:  func(v swarmnet.Secret) Kind { return Kind(v.Kind.String()) },
		settings: []string{"Labels"}, entries: secretEntries,
	},
	&kindOf[swarmnet.FloatingAddress, *pb.FloatingAddress]{
		name: KindFloating, to: wire.FloatingAddressToProto, from: wire.FloatingAddressFromProto,
		table:    func(s *State) *table[*item[swarmnet.FloatingAddress]] { return &s.floating },
		key:      func(v *swarmnet.FloatingAddress) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		title:    func(v swarmnet.FloatingAddress) string { return v.Spec.Name },
		settings: []string{"Spec", "Move"},
	},
	&kindOf[swarmnet.VolumeCopy, *pb.VolumeCopy]{
		name: KindVolume, to: wire.VolumeCopyToProto, from: wire.VolumeCopyFromProto,
		table:   func(s *State) *table[*item[swarmnet.VolumeCopy]] { return &s.volumes },
		key:     func(v *swarmnet.VolumeCopy) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		title:   func(v swarmnet.VolumeCopy) string { return v.Name },
		entries: volumeEntries,
	},
	&kindOf[swarmnet.ImageTag, *pb.ImageTag]{
		name: KindImage, to: wire.ImageTagToProto, from: wire.ImageTagFromProto,
		table:    func(s *State) *table[*item[swarmnet.ImageTag]] { return &s.imageTags },
		key:      func(v *swarmnet.ImageTag) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		title:    func(v swarmnet.ImageTag) string { return v.Name },
		settings: []string{"Loads", "Readers"},
	},
}
