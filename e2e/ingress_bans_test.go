package e2e

import (
	"fmt"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// withWebsite returns a cluster whose node n1 publishes port 8080, which outside and n2 reach.
func withWebsite(t *testing.T) (c cluster, addrs []string) {
	t.Parallel()
	c, addrs = upDualStack(t, 1), nodePort("n1", 8080)
	c.sh("n1", `swarmnet network create -d overlay --ipv6 app
		swarmnet service create --name web --network app -p 8080:80 -- swarmnet whoami`)
	c.findsOpen(lab.Outside, true, addrs...)
	return c, addrs
}

func TestE2EBansOfFail2ban(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "fail2ban-server", "ipset", "nft")
	for _, action := range []string{"iptables-multiport", "iptables-ipset-proto6", "nftables-multiport"} {
		t.Run(action, func(t *testing.T) {
			c, addrs := withWebsite(t)
			const client = "fail2ban-client -c /run/f2b -s /run/f2b/socket "
			c.sh("n1", fmt.Sprintf(`cp -a /etc/fail2ban /run/f2b; cd /run/f2b; rm -rf jail.d; touch log
				printf '[DEFAULT]\nlogtarget=/run/f2b/own.log\ndbfile=None\npidfile=/run/f2b/pid\nallowipv6=yes\n' >fail2ban.local
				printf '[web]\nenabled=true\nport=8080\nfilter=nginx-http-auth\nlogpath=/run/f2b/log\nbanaction=%s\n' >jail.local
				`+client+"start >/dev/null 2>&1", action))
			outside := fmt.Sprint(lab.Addr(lab.Outside), " ", lab.Addr6(lab.Outside))
			c.sh("n1", client+"set web banip "+outside)
			c.findsOpen(lab.Outside, false, addrs...)
			c.findsOpen("n2", true, addrs...)
			c.lacks("n1", "swarmnet doctor", "closed")
			c.sh("n1", client+"set web unbanip "+outside)
			c.findsOpen(lab.Outside, true, addrs...)
		})
	}
}

// The real bouncer gets its decisions from a file server, which stands in for CrowdSec's local API.
func TestE2EBansOfCrowdSec(t *testing.T) {
	slow(t)
	testenv.NeedsPrograms(t, "crowdsec-firewall-bouncer", "ipset", "python3")
	for _, mode := range []string{"nftables", "iptables"} {
		t.Run(mode, func(t *testing.T) {
			c, addrs := withWebsite(t)
			const ban = `{"duration":"4h","origin":"cscli","scenario":"test","scope":"Ip","type":"ban","value":"%s"}`
			c.sh("n1", fmt.Sprintf(`mkdir -p /run/lapi/v1/decisions; cd /run/lapi
				echo '{"deleted":[],"new":[`+ban+","+ban+`]}' >v1/decisions/stream
				(python3 -m http.server -b 127.0.0.1 8099 >/dev/null 2>&1 &)
				echo '{mode: %s, api_url: "http://127.0.0.1:8099/", api_key: test, update_frequency: 1s, log_mode: stdout,
					pid_dir: /run/lapi, iptables_chains: [INPUT]}' | tr -d '\t\n' >bouncer.yaml`,
				lab.Addr(lab.Outside), lab.Addr6(lab.Outside), mode))
			c.scriptSays("n1", "ss -ltn", "127.0.0.1:8099")
			c.sh("n1", "(crowdsec-firewall-bouncer -c /run/lapi/bouncer.yaml >/run/lapi/log 2>&1 &)")
			c.findsOpen(lab.Outside, false, addrs...)
			c.findsOpen("n2", true, addrs...)
			c.lacks("n1", "swarmnet doctor", "closed")
		})
	}
}
