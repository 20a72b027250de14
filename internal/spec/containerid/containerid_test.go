package containerid

import "testing"

func TestIDsAreHexadecimalAndBeginWithADigit(t *testing.T) {
	for id, want := range map[string]string{
		"0000000000000000000000000": "00000000000a0000000000000",
		"f5lxx1zz5pnorynqglhzmsp33": "9ffffffffffffffffffffffff", // the highest
	} {
		if got := narrow(id); string(got) != want {
			t.Errorf("%s: got %s, want %s", id, got, want)
		}
	}
}
