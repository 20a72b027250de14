package daemon

import (
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestPagesOfSandboxesSurviveRemovals(t *testing.T) {
	req := &pb.ListSandboxesRequest{PageSize: 2}
	for _, step := range []struct{ present, want string }{{"abcdef", "fe"}, {"abc", "c"}, {"abg", "ba"}} {
		var all []model.Sandbox
		for _, name := range step.present {
			var sb model.Sandbox
			sb.Spec.Name, sb.Meta.CreatedAt = string(name), time.Unix(int64(name), 0)
			if name == 'c' { // it fills a page
				sb.Spec.Task.Env = []string{strings.Repeat("x", 2<<20)}
			}
			all = append(all, sb)
		}
		page, got := sandboxPage(all, req), ""
		for _, m := range page.GetSandboxes() {
			got += m.GetSpec().GetName()
		}
		if got != step.want {
			t.Errorf("of %s, the page has %q, want %q", step.present, got, step.want)
		}
		req.PageToken = page.GetNextPageToken()
	}
	if req.PageToken != "" {
		t.Error("the last page has a token")
	}
}
