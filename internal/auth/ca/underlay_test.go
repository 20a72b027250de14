package ca

import (
	"net/netip"
	"strings"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestCheckUnderlay(t *testing.T) {
	private := Needs{underlay: &pb.Underlay{EncryptionPort: 51999}}
	older := Needs{WhyNotOutboundOnly: "not encrypted", managers: &advertised{addrs: []string{"10.0.0.1:4747", "[2001:db8::1]:4747"}}}
	for _, c := range []struct {
		needs                Needs
		advertised, dataPath string
		refusal              string
	}{
		{private, "192.0.2.2", "10.0.0.2", ""},
		{private, "172.31.0.2", "172.31.0.2", ""},
		{private, "100.127.0.2", "100.127.0.2", ""},
		{private, "127.0.0.2", "127.0.0.2", ""},
		{private, "169.254.0.2", "169.254.0.2", ""},
		{private, "fd00::2", "fd00::2", ""},
		{private, "::ffff:100.64.0.2", "::ffff:100.64.0.2", ""},
		{private, "100.128.0.2", "100.128.0.2", "UDP port 51999"},
		{private, "10.0.0.2", "2001:db8::2", "this node has the public address 2001:db8::2"},
		{older, "fd00::2", "fd00::2", "a manager has the public address 2001:db8::1"},
		{older, "2001:db8::2", "fd00::2", ""}, // the managers may have private data paths, too
	} {
		err := c.needs.CheckUnderlay(netip.MustParseAddr(c.advertised), netip.MustParseAddr(c.dataPath))
		if (err == nil) != (c.refusal == "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s with the data path %s: %v, want %q", c.advertised, c.dataPath, err, c.refusal)
		}
	}
}
