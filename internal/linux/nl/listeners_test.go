package nl

import "testing"

func FuzzListener(f *testing.F) {
	f.Add(make([]byte, sizeofDiagAnswer))
	f.Add(make([]byte, sizeofDiagAnswer-1))
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, ok := parseListener(b); ok && (!l.At.IsValid() || l.At.Addr().Is4In6()) {
			t.Errorf("%x: %+v", b, l)
		}
	})
}
