package records

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/dnsnames"
	"github.com/swarmnet/swarmnet/overlay/gossip"
)

// frontAndBack is a client outside all stacks.
var frontAndBack = Client{Networks: []model.NetworkID{"front", "back"}}

// numbered returns a service of the stack shop with the virtual IP 10.0.0.N and the port N.
func numbered(n byte, name string, network model.NetworkID, aliases ...string) model.Service {
	return model.Service{
		ID: model.ServiceID(name),
		Spec: model.ServiceSpec{
			Name: name, Labels: map[string]string{dnsnames.LabelStack: "shop"},
			Networks: []model.NetworkAttachment{{Network: network, Aliases: aliases}},
		},
		VIPs:  []model.VIP{{Network: network, Addr: netip.AddrFrom4([4]byte{10, 0, 0, n})}},
		Ports: []model.PortSpec{{Target: uint16(n)}},
	}
}

// withCache returns the names of a service beside shop_cache, whose only task is starting and has the fallback redis.
func withCache(aliases []string, other model.Service) *Records {
	set := model.EmptyAssignmentSet()
	for _, id := range frontAndBack.Networks {
		set.Networks[id] = model.Network{ID: id, Spec: model.NetworkSpec{Name: string(id)}}
	}
	set.Services["shop_cache"] = numbered(1, "shop_cache", "front", aliases...)
	set.Services[other.ID] = other
	set.Endpoints["e"] = model.PeerEndpoint{Endpoint: model.Endpoint{
		ID: "e", Network: "front", Node: "n1", Service: "shop_cache", Task: "task",
		Aliases: []string{"cache", "redis"}, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")},
	}}
	return Compute(set, gossip.View{})
}

func TestAFallbackAliasYieldsToOtherNames(t *testing.T) {
	const first, second, both = "[10.0.0.1]", "[10.0.0.2]", "[10.0.0.1 10.0.0.2]"
	fallback := []string{"cache", "redis"}
	redis, shopRedis := numbered(2, "redis", "front"), numbered(2, "shop_redis", "front", "redis")
	for name, tc := range map[string]struct {
		aliases []string
		other   model.Service
		want    string
	}{
		"alone":                   {fallback, numbered(2, "web", "front"), first},
		"a service's name":        {fallback, redis, second},
		"a service's key":         {fallback, numbered(2, "shop_Redis", "front", "Redis"), second},
		"on a later network":      {fallback, numbered(2, "redis", "back"), second},
		"only an old task has it": {[]string{"cache"}, redis, second},
		"another fallback":        {fallback, numbered(2, "shop_a-b", "front", "a.b", "redis"), both},
		"explicit":                {[]string{"redis", "cache"}, shopRedis, both},
		"explicit, after the key": {[]string{"cache", "redis", "cache"}, shopRedis, both},
	} {
		r := withCache(tc.aliases, tc.other)
		if got, _ := r.Lookup(frontAndBack, "redis"); fmt.Sprint(got.Addrs) != tc.want {
			t.Errorf("%s: got %v, want %s", name, got.Addrs, tc.want)
		}
		if _, hasPort := r.Services(frontAndBack, "_1._tcp.redis"); hasPort != (tc.want != second) {
			t.Errorf("%s: the port of shop_cache is found: %t", name, hasPort)
		}
	}
}

func TestAFallbackAliasHasAllFormsOfAName(t *testing.T) {
	r := withCache([]string{"cache", "redis"}, numbered(2, "web", "front"))
	for _, name := range []string{"redis.front", "tasks.redis", "tasks.redis.front"} {
		if _, ok := r.Lookup(frontAndBack, name); !ok {
			t.Errorf("%s is unknown", name)
		}
	}
	if _, ok := r.Own(frontAndBack, "task", "redis"); !ok {
		t.Error("the health check of the first task cannot reach it by the alias")
	}
}
