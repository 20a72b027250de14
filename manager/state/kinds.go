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

// storedKinds describes the stored kinds, in the order of a snapshot. Networks precede the objects that hold their
// addresses. kindOf explains the fields.
var storedKinds = []kind{
	&kindOf[swarmnet.Cluster, *pb.Cluster]{
		name: KindCluster, toProto: wire.ClusterToProto, fromProto: wire.ClusterFromProto,
		table:      func(s *State) *table[*item[swarmnet.Cluster]] { return &s.clusters },
		idAndMeta:  func(v *swarmnet.Cluster) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		afterStamp: stampCluster,
		afterStore: func(x *tx, _, now *item[swarmnet.Cluster]) { x.s.cluster = now },
	},
	&kindOf[swarmnet.Network, *pb.Network]{
		name: KindNetwork, toProto: wire.NetworkToProto, fromProto: wire.NetworkFromProto,
		table:       func(s *State) *table[*item[swarmnet.Network]] { return &s.networks },
		idAndMeta:   func(v *swarmnet.Network) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v swarmnet.Network) string { return v.Spec.Name },
		eventFields: []string{"Spec"}, indexEntries: networkEntries, afterStore: syncPools,
	},
	&kindOf[swarmnet.Node, *pb.Node]{
		name: KindNode, toProto: wire.NodeToProto, fromProto: wire.NodeFromProto,
		table:       func(s *State) *table[*item[swarmnet.Node]] { return &s.nodes },
		idAndMeta:   func(v *swarmnet.Node) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName: swarmnet.Node.Name,
		eventFields: []string{"Spec"}, indexEntries: nodeEntries, sameEntries: sameNodeEntries, afterStamp: stampNode,
	},
	&kindOf[swarmnet.Service, *pb.Service]{
		name: KindService, toProto: wire.ServiceToProto, fromProto: wire.ServiceFromProto,
		table:       func(s *State) *table[*item[swarmnet.Service]] { return &s.services },
		idAndMeta:   func(v *swarmnet.Service) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v swarmnet.Service) string { return v.Spec.Name },
		eventFields: []string{"Spec", "Removing"}, indexEntries: serviceEntries, afterStamp: stampService,
	},
	&kindOf[swarmnet.Task, *pb.Task]{
		name: KindTask, toProto: wire.TaskToProto, fromProto: wire.TaskFromProto,
		table:        func(s *State) *table[*item[swarmnet.Task]] { return &s.tasks },
		idAndMeta:    func(v *swarmnet.Task) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName:  swarmnet.Task.Name,
		indexEntries: taskEntries, afterLoad: shareSpec,
		afterStore: func(x *tx, old, next *item[swarmnet.Task]) {
			x.s.syncServiceTasks(old, next)
			syncUsage(x, old, next)
		},
	},
	&kindOf[swarmnet.Endpoint, *pb.Endpoint]{
		name: KindEndpoint, toProto: wire.EndpointToProto, fromProto: wire.EndpointFromProto,
		table:        func(s *State) *table[*item[swarmnet.Endpoint]] { return &s.endpoints },
		idAndMeta:    func(v *swarmnet.Endpoint) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName:  func(v swarmnet.Endpoint) string { return swarmnet.ShortID(v.ID) },
		indexEntries: endpointEntries,
	},
	&kindOf[swarmnet.AdminCert, *pb.AdminCert]{
		name: KindAdminCert, toProto: wire.AdminCertToProto, fromProto: wire.AdminCertFromProto,
		table:       func(s *State) *table[*item[swarmnet.AdminCert]] { return &s.adminCerts },
		idAndMeta:   func(v *swarmnet.AdminCert) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		displayName: func(v swarmnet.AdminCert) string { return v.Name },
		eventFields: []string{"Revoked"},
	},
	&kindOf[swarmnet.Slot, *pb.Slot]{
		name: KindSlot, toProto: wire.SlotToProto, fromProto: wire.SlotFromProto,
		table:        func(s *State) *table[*item[swarmnet.Slot]] { return &s.slots },
		idAndMeta:    func(v *swarmnet.Slot) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		displayName:  func(v swarmnet.Slot) string { return v.ID },
		indexEntries: slotEntries,
	},
	&kindOf[swarmnet.Secret, *pb.Secret]{
		name: KindSecret, toProto: wire.SecretToProto, fromProto: wire.SecretFromProto,
		table:       func(s *State) *table[*item[swarmnet.Secret]] { return &s.secrets },
		idAndMeta:   func(v *swarmnet.Secret) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v swarmnet.Secret) string { return v.Name },
		displayKind: func(v swarmnet.Secret) Kind { return Kind(v.Kind.String()) },
		eventFields: []string{"Labels"}, indexEntries: secretEntries,
	},
	&kindOf[swarmnet.FloatingAddress, *pb.FloatingAddress]{
		name: KindFloating, toProto: wire.FloatingAddressToProto, fromProto: wire.FloatingAddressFromProto,
		table:       func(s *State) *table[*item[swarmnet.FloatingAddress]] { return &s.floating },
		idAndMeta:   func(v *swarmnet.FloatingAddress) (string, *swarmnet.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v swarmnet.FloatingAddress) string { return v.Spec.Name },
		eventFields: []string{"Spec", "Move"},
	},
	&kindOf[swarmnet.VolumeCopy, *pb.VolumeCopy]{
		name: KindVolume, toProto: wire.VolumeCopyToProto, fromProto: wire.VolumeCopyFromProto,
		table:        func(s *State) *table[*item[swarmnet.VolumeCopy]] { return &s.volumes },
		idAndMeta:    func(v *swarmnet.VolumeCopy) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		displayName:  func(v swarmnet.VolumeCopy) string { return v.Name },
		indexEntries: volumeEntries,
	},
	&kindOf[swarmnet.ImageTag, *pb.ImageTag]{
		name: KindImage, toProto: wire.ImageTagToProto, fromProto: wire.ImageTagFromProto,
		table:       func(s *State) *table[*item[swarmnet.ImageTag]] { return &s.imageTags },
		idAndMeta:   func(v *swarmnet.ImageTag) (string, *swarmnet.Meta) { return v.ID, &v.Meta },
		displayName: func(v swarmnet.ImageTag) string { return v.Name },
		eventFields: []string{"Loads", "Readers"},
	},
}
