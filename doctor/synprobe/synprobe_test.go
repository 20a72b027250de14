package synprobe

import (
	"net/netip"
	"testing"
)

func FuzzParse(f *testing.F) {
	const s = Series(SeriesMask)
	to := netip.MustParseAddrPort("192.0.2.1:80")
	packet := append([]byte{0: 0x45, 9: tcp, 16: 192, 0, 2, 1}, s.Segment(7, to.Addr(), to)...)
	if i, p, ok := s.Parse(packet); !ok || i != 7 || p.To != to || p.Answer {
		f.Errorf("probe 7 is read as %d, %+v, %v", i, p, ok)
	}
	f.Add(packet)
	f.Fuzz(func(t *testing.T, b []byte) {
		if i, _, ok := s.Parse(b); ok && (i < 0 || i >= Most) {
			t.Errorf("index %d", i)
		}
	})
}
