package controlapi_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/version"
	"github.com/swarmnet/swarmnet/manager/controlapi"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestEncryptionOfAllNetworksEndsOnlyIfSpelledOut(t *testing.T) {
	for _, tc := range []struct {
		name       string
		encryption *pb.Encryption
		mask       []string
		stays      bool
	}{
		{"the field", &pb.Encryption{}, []string{"encryption.all"}, false},
		{"all settings are cleared", nil, []string{"encryption"}, false},
		{"another setting", &pb.Encryption{KeyGeneration: 2}, []string{"encryption"}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := &secretCluster{t: t, s: state.New(), now: time.Now()} // without nodes, which would need WireGuard
			c.apply(state.CreateCluster{Cluster: model.Cluster{ID: model.ClusterID(model.NewID()), Spec: model.DefaultClusterSpec()}},
				state.RaiseLevel{Level: version.FeatureLevel})
			isOnAfter := func(e *pb.Encryption, mask ...string) bool {
				m, err := controlapi.New(c).UpdateCluster(t.Context(), &pb.UpdateClusterRequest{
					Spec: &pb.ClusterSpec{Encryption: e}, UpdateMask: &fieldmaskpb.FieldMask{Paths: mask},
				})
				if err != nil {
					t.Fatal(err)
				}
				return m.GetSpec().GetEncryption().GetAll()
			}
			if !isOnAfter(&pb.Encryption{All: true}, "encryption.all") {
				t.Fatal("encryption is not turned on")
			}
			if got := isOnAfter(tc.encryption, tc.mask...); got != tc.stays {
				t.Errorf("encryption stays: %t", got)
			}
		})
	}
}
