package cli

import (
	"context"
	"strings"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

type fakeTags struct {
	pb.UnimplementedImageTagsServer
}

func (fakeTags) ListTags(context.Context, *pb.ListTagsRequest) (*pb.ListTagsResponse, error) {
	load := &pb.ImageLoad{Digest: "sha256:" + strings.Repeat("0f", 32), By: "admin:ci"}
	return &pb.ListTagsResponse{Tags: []*pb.ImageTag{{Name: "shop:1", Loads: []*pb.ImageLoad{load}}}}, nil
}
