package daemon

import "testing"

func TestWhichDockerEnablesForwarding(t *testing.T) {
	for daemonJSON, want := range map[string]bool{
		``: true, `{"iptables": true, "firewall-backend": "iptables"}`: true,
		`{"ip-forward": false}`: false, `{"firewall-backend": "nftables"}`: false,
		"\ufeff{\r\n\t\"firewall-backend\": \"nftables\"\r\n}\r\n": false,
	} {
		if got := enablesForwarding([]byte(daemonJSON)); got != want {
			t.Errorf("%q: %t, want %t", daemonJSON, got, want)
		}
	}
}
