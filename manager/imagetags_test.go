package manager

import (
	"fmt"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func loadNumber(n int) *pb.RecordTagRequest {
	return &pb.RecordTagRequest{
		Name: "app", Digest: fmt.Sprintf("sha256:%064d", n), Nodes: []string{"self"}, Registry: &pb.RegistryAnswer{},
	}
}

func TestRecordsOfTags(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	m := initCluster(t)
	servers := []pb.ImageTagsServer{m.ImageTagsServer(), m.addManager(t, "m2").ImageTagsServer()}
	tags := servers[0].(tagServer)
	expect := func(want codes.Code) func(any, error) {
		return func(_ any, err error) {
			t.Helper()
			if status.Code(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	}
	has := func(loads, former int) {
		t.Helper()
		r, err := tags.GetTag(ctx, &pb.GetTagRequest{Name: "docker.io/library/app:latest", Copies: true})
		if err != nil || len(r.GetTag().GetLoads()) != loads || len(r.GetTag().GetFormer()) != former {
			t.Fatalf("got %v and %v, want %d loads and %d former ones", r, err, loads, former)
		}
	}

	var wg sync.WaitGroup
	for i := range 8 {
		wg.Go(func() { expect(codes.OK)(servers[i%2].RecordTag(ctx, loadNumber(i))) })
	}
	wg.Wait()
	has(1, 7)

	t.Log("bad input, an answer from before the load, and a worker change nothing")
	bad := loadNumber(9)
	bad.Digest = "sha256:9"
	expect(codes.InvalidArgument)(tags.RecordTag(ctx, bad))
	pushed := &pb.RegistryAnswer{Digest: loadNumber(9).GetDigest()}
	expect(codes.Aborted)(tags.ReportTag(ctx, &pb.ReportTagRequest{Name: "app", Version: 1, Registry: pushed}))
	worker := pb.NewImageTagsClient(m.connect(t, m.enrol(t, model.RoleWorker, "w")))
	expect(codes.PermissionDenied)(worker.RecordTag(ctx, loadNumber(9)))
	expect(codes.PermissionDenied)(worker.GetTag(ctx, &pb.GetTagRequest{Name: "app", Copies: true}))
	expect(codes.OK)(worker.ReleaseTag(ctx, &pb.TagName{Name: "app"}))
	tags.dropEndedTags(ctx)
	has(1, 7)

	expect(codes.OK)(tags.ForgetTag(ctx, &pb.TagName{Name: "app"}))
	has(0, 8)
	tags.dropEndedTags(ctx)
	has(0, 0)
}
