package doctor

import (
	"strings"
	"testing"
)

func TestAmbiguousNames(t *testing.T) {
	names := map[string][]string{"services": {"web", "db", "Web"}, "networks": {"DB", "app", "app"}}
	got := ambiguousNames(Facts{Objects: Objects{Names: names}})
	if len(got) != 1 || got[0].Verdict != Wrong || !strings.Contains(got[0].Found, "services Web and web") {
		t.Errorf("got %+v", got)
	}
}
