package privateports_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/parse"
	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/model"
)

func ports(t *testing.T, text string) []model.PortSpec {
	text = strings.NewReplacer("@", "published=81,target=80,ip=", "lo", "127.0.0.1", "vpn", "100.64.0.0/10").Replace(text)
	out, err := parse.AllPublish(strings.Fields(text))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestKeep(t *testing.T) {
	for _, c := range []struct{ next, current, want string }{
		{"81:80", "@lo", "@lo"},
		{"81:90", "@lo", "published=81,target=90,ip=lo"},
		{"81:80", "@lo @vpn", "@lo @vpn"},
		{"@vpn", "@100.64.0.0/24", "@100.64.0.0/24"},
		{"@192.0.2.100", "@lo", "@lo"},
		{"@192.0.2.100", "@lo @192.0.2.100", "@192.0.2.100"},
		{"@lo @vpn", "@lo", "@lo"},
		{"@lo", "@lo @vpn", "@lo"},
		{"@lo", "81:80", "@lo"},
		{"80", "target=80,ip=lo", "target=80,ip=lo"},
		{"82:80 81:80/udp 90", "@lo target=80,ip=lo", "82:80 81:80/udp 90"},
	} {
		got, want := privateports.Keep(ports(t, c.next), ports(t, c.current)), ports(t, c.want)
		if fmt.Sprintf("%#v", got) != fmt.Sprintf("%#v", want) {
			t.Errorf("%s after %s: got %v, want %v", c.next, c.current, got, want)
		}
	}
}
