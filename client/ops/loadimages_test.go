package ops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// loadNode is a fake node with a name like amd64-manager-down.
type loadNode struct {
	pb.UnimplementedImagesServer
	pb.UnimplementedLocalServer
	name string
}

func (n loadNode) is(trait string) bool { return strings.Contains(n.name, trait) }
func (n loadNode) arch() string         { return strings.Split(n.name, "-")[0] }

func (n loadNode) Info(context.Context, *pb.InfoRequest) (*pb.InfoResponse, error) {
	return &pb.InfoResponse{NodeId: model.DeriveID(n.name), Hostname: n.name}, nil
}

func (n loadNode) CheckUpload(context.Context, *pb.CheckUploadRequest) (*pb.CheckUploadResponse, error) {
	if n.is("broken") {
		return nil, status.Error(codes.FailedPrecondition, "no containerd")
	}
	return &pb.CheckUploadResponse{Architecture: n.arch()}, nil
}

func (n loadNode) UploadImages(s pb.Images_UploadImagesServer) error {
	offer, _ := s.Recv()
	s.Send(&pb.UploadImagesResponse{Missing: offer.GetLayers()})
	return s.Send(&pb.UploadImagesResponse{Images: n.load(s.Context(), chunks.Reader(s.Recv))})
}

func (n loadNode) load(ctx context.Context, r io.Reader) (out []*pb.Image) {
	a, err := imagearchive.Open(ctx, r, func(int64) {})
	if err != nil || n.is("wrong") {
		return []*pb.Image{{Digest: "other"}}
	}
	defer a.Close()
	names, _ := a.Names()
	for _, name := range names {
		if v, err := imagearchive.Walk(name.Root, n.arch(), a.Decode); err == nil && a.Has(v.Layers[0].Digest) {
			out = append(out, &pb.Image{Digest: name.Root.Digest.String()})
		}
	}
	return out
}

type loadManager struct {
	pb.UnimplementedControlServer
	pb.UnimplementedRelayServer
	pb.UnimplementedImageTagsServer
	nodes map[string]loadNode // by id
}

func (m loadManager) ListNodes(context.Context, *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	out := &pb.ListNodesResponse{}
	for id, fake := range m.nodes {
		n := model.Node{ID: model.NodeID(id)}
		n.Description = model.NodeDescription{Hostname: fake.name, Arch: fake.arch(), Containerd: "2"}
		if !fake.is("down") {
			n.Status.State = model.NodeReady
		}
		if fake.is("manager") {
			n.Spec.Role = model.RoleManager
		}
		out.Nodes = append(out.Nodes, wire.NodeToProto(n))
	}
	return out, nil
}

func (loadManager) RecordTag(context.Context, *pb.RecordTagRequest) (*pb.ChangeTagResponse, error) {
	return &pb.ChangeTagResponse{}, nil
}

func (m loadManager) Connect(s pb.Relay_ConnectServer) error {
	first, _ := s.Recv()
	s.Send(first)
	server := relay.NewServer()
	pb.RegisterImagesServer(server, m.nodes[first.GetTarget()])
	relay.Serve(server, s, func() {})
	return nil
}

// loadInto describes the result of a load. The client is on the node that is "own" or "chosen", or else on a laptop.
func loadInto(t *testing.T, nodes string, archive imagetest.Files) string {
	var lines []string
	options := LoadOptions{Note: func(line string) { lines = append(lines, line) }}
	client := Client{Remote: errors.New("laptop")}
	server := grpc.NewServer()
	defer server.Stop()
	m := loadManager{nodes: map[string]loadNode{}}
	for name := range strings.FieldsSeq(nodes) {
		n := loadNode{name: name}
		m.nodes[model.DeriveID(name)] = n
		if n.is("-own") || n.is("chosen") {
			client.Remote = nil
			options.NodeChosen = n.is("chosen")
			pb.RegisterImagesServer(server, n)
			pb.RegisterLocalServer(server, n)
		}
	}
	pb.RegisterControlServer(server, m)
	pb.RegisterRelayServer(server, m)
	pb.RegisterImageTagsServer(server, m)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(l)
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return conn, nil }
	loaded, err := client.LoadImages(t.Context(), bytes.NewReader(archive.Tar()), options)
	for _, im := range loaded {
		line := fmt.Sprint(im.Ref.Short(), im.Platforms)
		for _, id := range im.Nodes {
			line += " " + m.nodes[string(id)].name
		}
		lines = append(lines, line)
	}
	if err != nil {
		lines = append(lines, "error: "+Message(err))
	}
	return "<" + strings.Join(lines, "; ") + ">"
}

func TestLoadChoosesANodeForEachPlatform(t *testing.T) {
	f := imagetest.Files{}
	both := f.Named("a:1", f.Image("amd64"), f.Image("arm64"))
	arm := f.Named("a:1", f.Image("arm/v7"))
	two := f.Named("a:1", f.Image("amd64"), f.Image("s390x")).Named("b:1", f.Image("arm64"))
	for _, c := range []struct {
		nodes   string
		archive imagetest.Files
		want    string
	}{
		{"amd64 amd64-manager arm64-10 arm64-9", both, "a:1[linux/amd64 linux/arm64] amd64-manager arm64-9>"},
		{"amd64-manager-down amd64-manager-broken amd64", both, "<loading into node amd64; a:1[linux/amd64] amd64>"},
		{"amd64-manager amd64-own arm64", both, "a:1[linux/amd64 linux/arm64] amd64-own arm64>"},
		{"amd64-manager arm64-chosen", both, "<a:1[linux/arm64] arm64-chosen>"},
		{"amd64 arm64-down", both, "arm64-down: it is not ready; loading into node amd64; a:1[linux/amd64] amd64>"},
		{"amd64 arm64", two, "a:1[linux/amd64] amd64; b:1[linux/arm64] arm64>"},
		{"amd64 s390x", two, "<error: image b:1 is for linux/arm64, but the nodes with containerd are " +
			"linux/amd64, linux/s390x: build or pull it with `--platform linux/amd64,linux/s390x`>"},
		{"amd64-chosen arm64", arm, "<error: image a:1 is for linux/arm/v7, but node amd64-chosen is linux/amd64"},
		{"amd64 arm64-broken", arm, "<error: cannot load a:1 for linux/arm into node arm64-broken: no containerd>"},
		{"amd64-wrong", both, `error: node amd64-wrong has loaded a:1 as "other"`},
	} {
		if got := loadInto(t, c.nodes, c.archive); !strings.Contains(got, c.want) {
			t.Errorf("%s:\n got %s\nwant %s", c.nodes, got, c.want)
		}
	}
}
