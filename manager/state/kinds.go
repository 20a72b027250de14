package state

import (
	"github.com/swarmnet/swarmnet/model"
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
	KindBind      Kind = "bind"
	KindImage     Kind = "image"
	KindSecret    Kind = "secret" // configs and logins are stored as such, too; their events have their own kinds
)

// objects has the stored objects of each kind, by id.
type objects struct {
	clusters   table[*item[model.Cluster]] // at most one
	networks   table[*item[model.Network]]
	nodes      table[*item[model.Node]]
	services   table[*item[model.Service]]
	tasks      table[*item[model.Task]]
	endpoints  table[*item[model.Endpoint]]
	adminCerts table[*item[model.AdminCert]]
	slots      table[*item[model.Slot]]
	secrets    table[*item[model.Secret]]
	floating   table[*item[model.FloatingAddress]]
	volumes    table[*item[model.VolumeCopy]]
	imageTags  table[*item[model.ImageTag]]
	binds      table[*item[model.BindSource]]
}

// storedKinds describes the stored kinds, in the order of a snapshot. Networks precede the objects that hold their
// addresses. kindOf explains the fields.
var storedKinds = []kind{
	&kindOf[model.Cluster, *pb.Cluster]{
		name: KindCluster, toProto: wire.ClusterToProto, fromProto: wire.ClusterFromProto,
		table:      func(s *State) *table[*item[model.Cluster]] { return &s.clusters },
		idAndMeta:  func(v *model.Cluster) (string, *model.Meta) { return string(v.ID), &v.Meta },
		afterStamp: stampCluster,
		afterStore: func(x *tx, _, now *item[model.Cluster]) { x.s.cluster = now },
	},
	&kindOf[model.Network, *pb.Network]{
		name: KindNetwork, toProto: wire.NetworkToProto, fromProto: wire.NetworkFromProto,
		table:       func(s *State) *table[*item[model.Network]] { return &s.networks },
		idAndMeta:   func(v *model.Network) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v model.Network) string { return v.Spec.Name },
		eventFields: []string{"Spec"}, indexEntries: networkEntries, afterStore: syncPools,
	},
	&kindOf[model.Node, *pb.Node]{
		name: KindNode, toProto: wire.NodeToProto, fromProto: wire.NodeFromProto,
		table:       func(s *State) *table[*item[model.Node]] { return &s.nodes },
		idAndMeta:   func(v *model.Node) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName: model.Node.Name,
		eventFields: []string{"Spec"}, indexEntries: nodeEntries, sameEntries: sameNodeEntries, afterStamp: stampNode,
	},
	&kindOf[model.Service, *pb.Service]{
		name: KindService, toProto: wire.ServiceToProto, fromProto: wire.ServiceFromProto,
		table:       func(s *State) *table[*item[model.Service]] { return &s.services },
		idAndMeta:   func(v *model.Service) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v model.Service) string { return v.Spec.Name },
		eventFields: []string{"Spec", "Removing"}, indexEntries: serviceEntries, afterStamp: stampService,
	},
	&kindOf[model.Task, *pb.Task]{
		name: KindTask, toProto: wire.TaskToProto, fromProto: wire.TaskFromProto,
		table:        func(s *State) *table[*item[model.Task]] { return &s.tasks },
		idAndMeta:    func(v *model.Task) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName:  model.Task.Name,
		indexEntries: taskEntries, afterLoad: shareSpec,
		afterStore: func(x *tx, old, next *item[model.Task]) {
			x.s.syncServiceTasks(old, next)
			syncUsage(x, old, next)
		},
	},
	&kindOf[model.Endpoint, *pb.Endpoint]{
		name: KindEndpoint, toProto: wire.EndpointToProto, fromProto: wire.EndpointFromProto,
		table:        func(s *State) *table[*item[model.Endpoint]] { return &s.endpoints },
		idAndMeta:    func(v *model.Endpoint) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName:  func(v model.Endpoint) string { return model.ShortID(v.ID) },
		indexEntries: endpointEntries,
	},
	&kindOf[model.AdminCert, *pb.AdminCert]{
		name: KindAdminCert, toProto: wire.AdminCertToProto, fromProto: wire.AdminCertFromProto,
		table:       func(s *State) *table[*item[model.AdminCert]] { return &s.adminCerts },
		idAndMeta:   func(v *model.AdminCert) (string, *model.Meta) { return v.ID, &v.Meta },
		displayName: func(v model.AdminCert) string { return v.Name },
		eventFields: []string{"Revoked", "Scope"},
	},
	&kindOf[model.Slot, *pb.Slot]{
		name: KindSlot, toProto: wire.SlotToProto, fromProto: wire.SlotFromProto,
		table:        func(s *State) *table[*item[model.Slot]] { return &s.slots },
		idAndMeta:    func(v *model.Slot) (string, *model.Meta) { return v.ID, &v.Meta },
		displayName:  func(v model.Slot) string { return v.ID },
		indexEntries: slotEntries,
	},
	&kindOf[model.Secret, *pb.Secret]{
		name: KindSecret, toProto: wire.SecretToProto, fromProto: wire.SecretFromProto,
		table:       func(s *State) *table[*item[model.Secret]] { return &s.secrets },
		idAndMeta:   func(v *model.Secret) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v model.Secret) string { return v.Name },
		displayKind: func(v model.Secret) Kind { return Kind(v.Kind.String()) },
		eventFields: []string{"Labels"}, indexEntries: secretEntries,
	},
	&kindOf[model.FloatingAddress, *pb.FloatingAddress]{
		name: KindFloating, toProto: wire.FloatingAddressToProto, fromProto: wire.FloatingAddressFromProto,
		table:       func(s *State) *table[*item[model.FloatingAddress]] { return &s.floating },
		idAndMeta:   func(v *model.FloatingAddress) (string, *model.Meta) { return string(v.ID), &v.Meta },
		displayName: func(v model.FloatingAddress) string { return v.Spec.Name },
		eventFields: []string{"Spec", "Move"},
	},
	&kindOf[model.VolumeCopy, *pb.VolumeCopy]{
		name: KindVolume, toProto: wire.VolumeCopyToProto, fromProto: wire.VolumeCopyFromProto,
		table:        func(s *State) *table[*item[model.VolumeCopy]] { return &s.volumes },
		idAndMeta:    func(v *model.VolumeCopy) (string, *model.Meta) { return v.ID, &v.Meta },
		displayName:  func(v model.VolumeCopy) string { return v.Name },
		indexEntries: volumeEntries,
	},
	&kindOf[model.ImageTag, *pb.ImageTag]{
		name: KindImage, toProto: wire.ImageTagToProto, fromProto: wire.ImageTagFromProto,
		table:       func(s *State) *table[*item[model.ImageTag]] { return &s.imageTags },
		idAndMeta:   func(v *model.ImageTag) (string, *model.Meta) { return v.ID, &v.Meta },
		displayName: func(v model.ImageTag) string { return v.Name },
		eventFields: []string{"Loads", "Readers"},
	},
	&kindOf[model.BindSource, *pb.BindSource]{
		name: KindBind, toProto: wire.BindSourceToProto, fromProto: wire.BindSourceFromProto,
		table:        func(s *State) *table[*item[model.BindSource]] { return &s.binds },
		idAndMeta:    func(v *model.BindSource) (string, *model.Meta) { return v.ID, &v.Meta },
		displayName:  func(v model.BindSource) string { return v.Path },
		indexEntries: bindEntries,
	},
}
