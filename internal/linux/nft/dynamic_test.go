package nft

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func FuzzParseCounters(f *testing.F) {
	f.Add(nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, elem(Set{Timeout: time.Hour}, "key", "")))
	f.Fuzz(func(t *testing.T, body []byte) {
		if list := parseCounters(body, "set", time.Time{}); 4*len(list) > len(body) {
			t.Errorf("%d counters in %d octets", len(list), len(body))
		}
	})
}
