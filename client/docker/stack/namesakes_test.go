package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/compose/composetest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestOnlyASpelledNameSharesAnotherStacksVolume(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	const file = "services: {%s: {image: x, volumes: ['%s:/data']}}\nvolumes: {%[2]s: {%s}}"
	plan := func(service, settings string) (*Plan, error) {
		files := composetest.New(t.TempDir(), fmt.Sprintf(file, service, "db", settings))
		files.Name = "s_a"
		_, s, err := files.Read()
		if err != nil {
			t.Fatal(err)
		}
		return NewPlan(t.Context(), c.client, s, Options{Resolve: ResolveNever})
	}
	c.deploy(fmt.Sprintf(file, "pg", "a_db", ""))
	if _, err := plan("web", ""); err == nil || !strings.Contains(err.Error(), "volume s_a_db belongs to stack s,") {
		t.Errorf("the key db: %v", err)
	}

	p, err := plan("web", "name: s_a_db")
	if err == nil {
		quiet := func(string, string) {}
		err = p.Deploy(t.Context(), Progress{Detach: true, Begin: func(Change) {}, Show: quiet, End: quiet, Note: func(string) {}})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, first := range []string{"services: {other: {image: x}}", fmt.Sprintf(file, "pg", "a_db", "")} {
		c.deploy(first)
		if p, err := plan("web", "name: s_a_db"); err != nil || p.Changes() != nil {
			t.Errorf("after %s: %v, with the changes %v", first, err, p.Changes())
		}
	}
}
