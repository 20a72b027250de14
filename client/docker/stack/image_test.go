package stack

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// withoutLoads is the connection to a cluster into which no image was loaded.
type withoutLoads struct{ grpc.ClientConnInterface }

func (c withoutLoads) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if method == pb.ImageTags_GetTag_FullMethodName {
		return nil
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

// withRegistry is a cluster with a registry that needs tokens.
type withRegistry struct {
	*cluster
	registrytest.Registry
	repository string

	mu       sync.Mutex
	requests []string
	// limited returns the header Retry-After of a request that gets the status 429, or else "". It may be nil.
	limited func(number int) string
}

func newWithRegistry(t *testing.T) *withRegistry {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	r := &withRegistry{cluster: newCluster(t, pb.Control_ServiceDesc)}
	conn, _ := r.client.Dial(t.Context())
	r.client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return withoutLoads{conn}, nil }
	server := httptest.NewServer(http.HandlerFunc(r.serve))
	t.Cleanup(server.Close)
	r.repository = server.Listener.Addr().String() + "/app"
	return r
}

func (r *withRegistry) serve(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case req.URL.Path == "/token":
		r.requests = append(r.requests, "token")
	case req.Header.Get("Authorization") == "":
		r.requests = append(r.requests, "challenge")
	default:
		r.requests = append(r.requests, req.Method)
	}
	if r.limited != nil && r.limited(len(r.requests)) != "" {
		w.Header().Set("Retry-After", r.limited(len(r.requests)))
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	registrytest.WithTokens(&r.Registry, "")(w, req)
}

// limit sets the requests that fail, and returns those since its last call.
func (r *withRegistry) limit(limited func(number int) string) (requests []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	requests = r.requests
	r.requests = nil
	r.limited = limited
	return requests
}

// onlyRequest fails one request, and lets the client repeat it.
func onlyRequest(n int) func(int) string {
	return func(number int) string { return map[bool]string{true: "0"}[number == n] }
}

// fromRequest fails a request and all later ones, for longer than a client waits.
func fromRequest(n int) func(int) string {
	return func(number int) string { return map[bool]string{true: "3600"}[number >= n] }
}

// planVersions plans a stack with one service for each version of the image, such as :1. They are named a, b and so on.
func (r *withRegistry) planVersions(resolve Resolve, versions ...string) (*Plan, error) {
	r.t.Helper()
	text := "services:\n"
	for i, version := range versions {
		text += fmt.Sprintf("  %c: {image: '%s%s'}\n", 'a'+i, r.repository, version)
	}
	_, s, err := composetest.New(r.t.TempDir(), text).Read()
	if err != nil {
		r.t.Fatal(err)
	}
	return NewPlan(r.t.Context(), r.client, s, Options{Resolve: resolve})
}

func (r *withRegistry) deployVersions(resolve Resolve, versions ...string) {
	r.t.Helper()
	p, err := r.planVersions(resolve, versions...)
	if err == nil {
		quiet := func(string, string) {}
		err = p.Deploy(r.t.Context(),
			Progress{Detach: true, Begin: func(Change) {}, Show: quiet, End: quiet, Note: func(string) {}})
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// expect checks that all services of a plan get an image's digest, its platforms and its volume.
func (r *withRegistry) expect(p *Plan, err error, digest, volume string, platforms ...string) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	for _, s := range p.services {
		task := s.Spec.Task
		hasVolume := len(task.Mounts) == 1 && task.Mounts[0].Target == volume
		hasPlatforms := slices.Equal(task.Placement.Platforms, platforms)
		if !strings.HasSuffix(task.Image(), "@"+digest) || !hasVolume || !hasPlatforms {
			r.t.Errorf("%s gets %s on %q with %v", s.Spec.Name, task.Image(), task.Placement.Platforms, task.Mounts)
		}
	}
}

// requestsOfAnImage begin with the challenge, by which a registry names its token server.
var requestsOfAnImage = []string{"challenge", "token", "HEAD", "GET", "GET"}

func TestAnImageCostsOneLookup(t *testing.T) {
	r := newWithRegistry(t)
	digest := r.PushStub("1", "/data", "amd64")
	p, err := r.planVersions(ResolveAlways, ":1", ":1")
	r.expect(p, err, digest, "/data", "linux/amd64")
	if got := r.limit(nil); !slices.Equal(got, requestsOfAnImage) {
		t.Errorf("the requests are %q, want %q", got, requestsOfAnImage)
	}
}

// duringElection is a connection on which the first lookup of a tag finds no leader.
type duringElection struct {
	grpc.ClientConnInterface
	isOver *atomic.Bool
}

func (c duringElection) Invoke(ctx context.Context, method string, in, out any, opts ...grpc.CallOption) error {
	if method == pb.ImageTags_GetTag_FullMethodName && !c.isOver.Swap(true) {
		return status.Error(codes.Unavailable, "the 3 managers have no leader at the moment")
	}
	return c.ClientConnInterface.Invoke(ctx, method, in, out, opts...)
}

func TestALookupOutlastsAnElection(t *testing.T) {
	r := newWithRegistry(t)
	conn, _ := r.client.Dial(t.Context())
	electing := duringElection{conn, new(atomic.Bool)}
	r.client.Dial = func(context.Context) (grpc.ClientConnInterface, error) { return electing, nil }
	digest := r.PushStub("1", "/data", "amd64")
	p, err := r.planVersions(ResolveAlways, ":1")
	r.expect(p, err, digest, "/data", "linux/amd64")
}

func TestAnImageForOtherArchitecturesKeepsItsVolume(t *testing.T) {
	r := newWithRegistry(t)
	digest := r.PushStub("1", "/data", "s390x")
	p, err := r.planVersions(ResolveAlways, ":1")
	r.expect(p, err, digest, "/data", "linux/s390x")

	digest = r.PushStub("1", "/data", "s390x", "riscv64")
	p, err = r.planVersions(ResolveAlways, ":1")
	r.expect(p, err, digest, "/data", "linux/riscv64", "linux/s390x")
}

func TestABusyRegistryGivesAWholeImageOrARefusal(t *testing.T) {
	r := newWithRegistry(t)
	digest := r.PushStub("1", "/data", "amd64")
	for i, request := range requestsOfAnImage {
		r.limit(onlyRequest(i + 1))
		p, err := r.planVersions(ResolveAlways, ":1")
		r.expect(p, err, digest, "/data", "linux/amd64")

		for _, version := range []string{":1", "@" + digest} {
			r.limit(fromRequest(i + 1))
			if _, err := r.planVersions(ResolveAlways, version); !strings.Contains(fmt.Sprint(err), "429") {
				t.Errorf("%s, from request %d (%s): got %v", version, i+1, request, err)
			}
		}
	}
}

func TestADigestDeploysWithAWarningWhileItsRegistryIsDown(t *testing.T) {
	r := newWithRegistry(t)
	digest := r.PushStub("1", "/data", "amd64")
	r.Set(registrytest.Faults{Status: http.StatusServiceUnavailable, RetryAfter: "3600"})
	p, err := r.planVersions(ResolveAlways, "@"+digest)
	if err != nil || !strings.Contains(fmt.Sprint(p.Warnings), unreadImageWarning) {
		t.Errorf("got %v, with the warnings %v", err, p.Warnings)
	}
}

func TestTheOldTagDeploysWithoutTheRegistry(t *testing.T) {
	for name, release := range map[string][]string{"half done": {":2", ":1"}, "done": {":2", ":2"}} {
		t.Run(name, func(t *testing.T) {
			r := newWithRegistry(t)
			old := r.PushStub("1", "/old", "amd64")
			r.PushStub("2", "/new", "arm64")
			r.deployVersions(ResolveAlways, ":1", ":1")
			r.deployVersions(ResolveAlways, release...)
			r.limit(fromRequest(1))

			_, err := r.planVersions(ResolveAlways, ":1", ":1", ":1")
			if said := fmt.Sprint(err); !strings.Contains(said, "--resolve-image changed") || strings.Contains(said, "never") {
				t.Errorf("got %v, want a refusal that names only changed", err)
			}
			_, err = r.planVersions(ResolveAlways, ":1", ":1", ":3")
			if said := fmt.Sprint(err); !strings.Contains(said, "--resolve-image never") || strings.Contains(said, "changed") {
				t.Errorf("with a new tag: got %v, want a refusal that names only never", err)
			}
			for _, resolve := range []Resolve{ResolveChanged, ResolveNever} {
				p, err := r.planVersions(resolve, ":1", ":1", ":1")
				r.expect(p, err, old, "/old", "linux/amd64")
			}
		})
	}
}
