package state

import (
	"fmt"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

func TestOnlyValidTokensCountForTheLimit(t *testing.T) {
	c := model.Cluster{ID: id[model.ClusterID]("c"), Spec: model.DefaultClusterSpec()}
	for i := range maxTokens {
		c.LimitedTokens = append(c.LimitedTokens, model.LimitedToken{
			ID: fmt.Sprint(i), Created: epoch, Expires: epoch.Add(time.Duration(i+1) * time.Hour),
		})
	}
	s, more := apply(t, New(), CreateCluster{c}), CreateToken{model.LimitedToken{ID: "more", MaxUses: 1}}
	if _, r, _ := Apply(s, more, Meta{At: epoch}); r.Err == nil {
		t.Error("a token above the limit was created")
	}
	s, r, _ := Apply(s, more, Meta{At: epoch.Add(time.Hour)})
	c, _ = s.Cluster()
	if r.Err != nil || len(c.LimitedTokens) != maxTokens {
		t.Errorf("after one has expired, there are %d tokens: %v", len(c.LimitedTokens), r.Err)
	}
}
