package fielddiff

import (
	"net/netip"
	"slices"
	"testing"
)

func TestPaths(t *testing.T) {
	type port struct {
		Addr   netip.Addr
		Paused bool
	}
	type state struct {
		Ports  []port
		First  *port
		Labels map[string]string
	}
	addr := netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		a, b state
		want []string
	}{
		{state{}, state{Ports: []port{}, Labels: map[string]string{}}, nil},
		{state{Ports: []port{{}, {}}}, state{Ports: []port{{}, {addr, true}}}, []string{"s.Ports[1].Addr", "s.Ports[1].Paused"}},
		{state{}, state{[]port{{}}, &port{}, map[string]string{"a": ""}}, []string{"s.Ports", "s.First", "s.Labels"}},
		{state{First: &port{}}, state{First: &port{Paused: true}}, []string{"s.First.Paused"}},
	} {
		if got := Paths("s", c.a, c.b); !slices.Equal(got, c.want) {
			t.Errorf("%+v and %+v differ in %q, want %q", c.a, c.b, got, c.want)
		}
	}
}
