package manager

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestLoadedImageHasThePlatformsThatNodesHold(t *testing.T) {
	nodes := []model.Node{
		{ID: "pc", Description: model.NodeDescription{Arch: "amd64"}},
		{ID: "pi", Description: model.NodeDescription{Arch: "arm64"}},
	}
	const index = "linux/386 linux/amd64 linux/s390x"
	at := timestamppb.Now()
	copies := []*pb.ImageCopy{
		{Node: "pi", Digest: "a", Loaded: at, Platforms: []string{"linux/arm"}},
		{Node: "pc", Digest: "a", Loaded: at, Platforms: strings.Fields(index)},
		{Node: "pc", Digest: "pulled", Platforms: strings.Fields(index)},
	}
	joinPlatforms(copies, nodes)
	for i, want := range []string{"linux/amd64 linux/arm", "linux/amd64 linux/arm", index} {
		if got := strings.Join(copies[i].GetPlatforms(), " "); got != want {
			t.Errorf("copy %d: got %s, want %s", i, got, want)
		}
	}
}
