package dockerapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/client/ops"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// pagedAPI answers one List method with three equal pages, and all other methods with empty messages.
type pagedAPI struct {
	grpc.ClientConnInterface
	method string
	page   proto.Message
	before func(page int) error
}

func (a pagedAPI) Invoke(_ context.Context, method string, in, out any, _ ...grpc.CallOption) error {
	req, _ := in.(interface {
		GetPageSize() uint32
		GetPageToken() string
	})
	if strings.Contains(method, "Control/List") && req.GetPageSize() == 0 {
		return errors.New(method + " is not paged")
	}
	if !strings.HasSuffix(method, a.method) {
		return nil
	}
	proto.Merge(out.(proto.Message), a.page)
	if req == nil { // not a list
		return nil
	}
	if token := req.GetPageToken(); len(token) < 2 {
		m := out.(proto.Message).ProtoReflect()
		m.Set(m.Descriptor().Fields().ByName("next_page_token"), protoreflect.ValueOfString(token+"x"))
	}
	return a.before(len(req.GetPageToken()))
}

// get reports whether the answer was broken off.
func (a pagedAPI) get(w http.ResponseWriter, path string) (broken bool) {
	defer func() {
		p := recover()
		if p != nil && p != http.ErrAbortHandler {
			panic(p)
		}
		broken = p != nil
	}()
	dial := func(context.Context) (grpc.ClientConnInterface, error) { return a, nil }
	Handler(ops.Client{Dial: dial}, Options{}).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
	return false
}

func TestListsAreSentPageByPage(t *testing.T) {
	secrets := pagedAPI{method: "ListSecrets", page: &pb.ListSecretsResponse{Secrets: []*pb.Secret{{}}}}
	for path, api := range map[string]pagedAPI{
		"/tasks":    {method: "ListTasks", page: &pb.ListTasksResponse{Tasks: []*pb.Task{{Service: "s"}}}},
		"/services": {method: "ListServices", page: &pb.ListServicesResponse{Services: []*pb.Service{{}}}},
		"/nodes":    {method: "ListNodes", page: &pb.ListNodesResponse{Nodes: []*pb.Node{{}}}},
		"/networks": {method: "Control/ListNetworks", page: &pb.ListNetworksResponse{Networks: []*pb.Network{{}}}},
		"/secrets":  secrets,
		"/configs":  secrets,
		"/containers/json?all=1": {
			method: "ListSandboxes", page: &pb.ListSandboxesResponse{Sandboxes: []*pb.Sandbox{{}}},
		},
	} {
		w, written := httptest.NewRecorder(), -1
		api.before = func(page int) error {
			if w.Body.Len() == written {
				t.Errorf("%s: page %d is read before the last one is sent", path, page)
			}
			written = w.Body.Len()
			return nil
		}
		var items []any
		if api.get(w, path) || json.Unmarshal(w.Body.Bytes(), &items) != nil || len(items) != 3 {
			t.Errorf("%s: got %s, want 3 objects", path, w.Body)
		}
		for failing := range 2 {
			api.before = func(page int) error { return map[int]error{failing: errors.New("gone")}[page] }
			w := httptest.NewRecorder()
			if broken := api.get(w, path); broken != (failing > 0) || !broken && w.Code == http.StatusOK {
				t.Errorf("%s: page %d fails, and the answer is %d %s", path, failing, w.Code, w.Body)
			}
		}
	}
}

func TestEmptyListsAreArrays(t *testing.T) {
	for path, want := range map[string]string{
		"/tasks": "[]", "/images/json": "[]", "/volumes": `{"Volumes":[],"Warnings":null}`,
	} {
		w := httptest.NewRecorder()
		if (pagedAPI{method: "none"}).get(w, path) || w.Body.String() != want+"\n" {
			t.Errorf("%s: got %s, want %s", path, w.Body, want)
		}
	}
}

func TestAJobsListHasItsCountedCompletions(t *testing.T) {
	job := &pb.Service{
		Id: "job", Spec: &pb.ServiceSpec{Name: "job", Mode: pb.ServiceMode_SERVICE_MODE_REPLICATED_JOB},
		Finished: []*pb.FinishedSlots{{First: 1, Last: 3}},
	}
	w := httptest.NewRecorder()
	pagedAPI{method: "GetService", page: job}.get(w, `/tasks?filters={"service":["job"],"_up-to-date":["true"]}`)
	if strings.Count(w.Body.String(), `"State":"complete"`) != 3 {
		t.Errorf("got %s, want 3 complete tasks", w.Body)
	}
}
