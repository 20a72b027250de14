package stack

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/composetest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestADeployWarnsOfNamesThatTwoServicesClaim(t *testing.T) {
	const (
		db       = "db: {image: x}"
		named    = "pg: {image: x, container_name: DB}"
		linked   = "pg: {image: x}, web: {image: x, links: ['pg:db']}"
		explicit = "pg: {image: x, networks: {default: {aliases: [db]}}}"
		private  = "pg: {image: x, container_name: db, networks: [own]}"
		onBoth   = ", web: {image: x, networks: [own, default]}"
	)
	for _, tc := range []struct{ first, second, warning string }{
		{db, db, "on network s_default, the name db also resolves to service s_db"},
		{db, explicit, "the name db also resolves to service s_db"},
		{named, "sql: {image: x, container_name: db}", "the name db also resolves to service s_pg"},
		{db, named, "the name db resolves to service s_db, not to t_pg"},
		{db, linked, "the name db resolves to service s_db, not to t_pg"},
		{named, db, "the name db resolves to service t_db, not to s_pg"},
		{db, private + onBoth, "services t_pg and s_db have the name db on different networks"},
		{db, private, ""},
		{db, "db: {image: x, networks: [own]}", ""},
		{"web: {image: x}", db + ", " + explicit, ""},
	} {
		c := newCluster(t, pb.Control_ServiceDesc)
		c.deploy("services: {" + tc.first + "}")
		files := composetest.New(t.TempDir(),
			"services: {"+tc.second+"}\nnetworks: {own: {}, default: {name: s_default, external: true}}")
		files.Name = "t"
		_, s, err := files.Read()
		if err != nil {
			t.Fatal(err)
		}
		p, err := NewPlan(t.Context(), c.client, s, Options{Resolve: ResolveNever})
		count := min(len(tc.warning), 1)
		if err != nil || len(p.Warnings) != count || !strings.Contains(fmt.Sprint(p.Warnings), tc.warning) {
			t.Errorf("%+v: %v, %v", tc, p.Warnings, err)
			continue
		}
		quiet := func(string, string) {}
		err = p.Deploy(t.Context(),
			Progress{Detach: true, Begin: func(Change) {}, Show: quiet, End: quiet, Note: func(string) {}})
		if err != nil {
			t.Fatal(err)
		}
		p, err = c.plan("services: {" + tc.first + "}")
		if err != nil || len(p.Warnings) > 0 {
			t.Errorf("%+v: a later deploy: %v, %v", tc, p.Warnings, err)
		}
	}
}

func TestAPrunedServiceClaimsNoName(t *testing.T) {
	c := newCluster(t, pb.Control_ServiceDesc)
	c.deploy("services: {db: {image: x}}")
	for _, c.keep = range []bool{false, true} {
		p, err := c.plan("services: {pg: {image: x, container_name: db}}")
		if warned := len(p.Warnings) > 0; err != nil || warned != c.keep {
			t.Errorf("without --prune: %t: %v, %v", c.keep, p.Warnings, err)
		}
	}
}
