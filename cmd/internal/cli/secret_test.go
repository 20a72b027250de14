package cli

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The fake has a secret and a config, both named db.
func fakeSecret(kind pb.SecretKind) *pb.Secret {
	s := &pb.Secret{Id: "ssssssssssss0000000000000", Kind: kind, Name: "db",
		Labels:   map[string]string{"a": "1", "b": "2"},
		Versions: []*pb.SecretVersion{{Id: "vvvvvvvvvvvv0000000000000", Templated: true}}}
	if kind == pb.SecretKind_SECRET_KIND_CONFIG {
		s.Versions[0].Data = []byte("one\r\n\ttwo \x1b[2J\n")
	}
	return s
}

func (f *fakeCluster) ListSecrets(_ context.Context, req *pb.ListSecretsRequest) (*pb.ListSecretsResponse, error) {
	if len(req.GetLabels()) > 0 {
		return &pb.ListSecretsResponse{}, f.err
	}
	return &pb.ListSecretsResponse{Secrets: []*pb.Secret{fakeSecret(req.GetKind())}}, f.err
}

func (f *fakeCluster) GetSecret(_ context.Context, req *pb.GetSecretRequest) (*pb.Secret, error) {
	if req.GetRef() != "db" {
		return nil, status.Errorf(codes.NotFound, "%s does not exist", req.GetRef())
	}
	return fakeSecret(req.GetKind()), f.err
}

func (f *fakeCluster) PutSecret(_ context.Context, req *pb.PutSecretRequest) (*pb.PutSecretResponse, error) {
	f.note("PutSecret", req)
	return &pb.PutSecretResponse{Id: "nnnnnnnnnnnn0000000000000"}, f.err
}

func (f *fakeCluster) RemoveSecret(_ context.Context, req *pb.RemoveSecretRequest) (*pb.RemoveSecretResponse, error) {
	f.note("RemoveSecret", req)
	return &pb.RemoveSecretResponse{}, f.err
}

func TestTheContentOfASecretIsTakenAsItIs(t *testing.T) {
	s, file := newSession(t, someMember()), filepath.Join(t.TempDir(), "file")
	for content, want := range map[string]string{
		"\xef\xbb\xbfa\x00\xff\r\n": `"data":"77u/YQD/DQo="`,
		"":                          "Error: the secret is empty",
		strings.Repeat("a", model.MaxSecretSize+1): "at most 500 KiB",
	} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, from := range []string{file, "-"} {
			if got := s.run([]string{"secret", "create", "a", from}, content); !strings.Contains(got, want) {
				t.Errorf("%s: got %.200s, want %s", from, got, want)
			}
		}
	}
}
