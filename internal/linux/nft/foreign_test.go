package nft

import "testing"

// Other programs can add rules and sets to our tables, too.
func FuzzUserData(f *testing.F) {
	f.Add(comment("id"))
	f.Add([]byte("crowdsec-blacklists"))
	f.Add([]byte{udataKeyTypeOf, 1, 0, udataDataTypeOf, 9})
	f.Fuzz(func(t *testing.T, data []byte) {
		parseComment(data)
		value(data)
		if kept := parseSources(data); parseSources([]byte(kept)) != kept {
			t.Errorf("%q does not read back", kept)
		}
	})
}
