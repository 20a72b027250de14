package dns

import (
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func FuzzResolvConf(f *testing.F) {
	f.Add([]byte("nameserver 192.0.2.1\nnameserver fe80::1%eth0\nsearch a b # c\noptions ndots:2\ndomain\n"))
	f.Fuzz(func(t *testing.T, file []byte) {
		HostUpstreams(file)
		HostResolvConf(model.DNSConfig{Search: []string{"a"}}, file)
		if servers, _, _ := parseResolvConf(ResolvConf(model.DNSConfig{}, file)); len(servers) != 1 {
			t.Errorf("a container gets the servers %v", servers)
		}
	})
}
