package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/lab/probe"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

// blockListHook rebuilds an ipset whenever ufw starts, as the usual scripts for block lists do.
const blockListHook = `cat >/etc/ufw/after.init <<'END'
#!/bin/sh -e
rule='INPUT -m set --match-set blocked src -j DROP'
case $1 in
start) ipset create blocked hash:net; ipset add blocked $(cat /run/blocked); iptables -I $rule ;;
stop) iptables -D $rule; ipset destroy blocked ;;
esac
END
chmod 755 /etc/ufw/after.init`

// While the firewall and its copy disagree, clients are not refused: they try again.
func TestE2EUFWReloadsUnderLoad(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "ufw", "ipset")
	c := upWithUFW(t)
	const port = "192.0.2.1:8080"
	c.sh("n1", `swarmnet service create --network app --name web -p 8080:80 -- swarmnet whoami
		ufw allow 8080/tcp; ufw disable; echo 192.0.2.2 >/run/blocked
		`+blockListHook+"\nufw --force enable")
	c.findsOpen("n2", false, port)
	c.findsOpen(lab.Outside, true, port)

	clients := c.start(lab.Outside, "probe", "load", "--rate", "100", "--duration", "1h", "--timeout", "1m", "http://"+port)
	labtest.Eventually(t, "the clients to begin", func() error {
		if clients.text() == "" {
			return errors.New("no attempt yet")
		}
		return nil
	})
	c.sh("n1", "ufw reload; ufw reload; echo 192.0.2.99 >/run/blocked; ufw reload; ufw status", "Status: active")
	c.findsOpen("n2", true, port)
	for _, r := range (&load{c.cluster, clients}).replies() {
		if r.Err != "" {
			t.Fatalf("a client has failed: %+v", r)
		}
	}
}

// The real limit may have room for a packet that its copy has refused.
func TestE2EALimitOnSYNsRefusesNobody(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "nft")
	c, addrs := withWebsite(t)
	c.sh("n1", `nft 'table inet own { chain in { type filter hook input priority 0
		tcp dport 8080 tcp flags syn limit rate over 10/second burst 5 packets drop; ip saddr 192.0.2.2 tcp dport 8080 drop; }; }'`)
	c.findsOpen("n2", false, addrs[0])
	const clients = 20
	out := c.sh(lab.Outside, fmt.Sprintf("for i in $(seq %d); do swarmnet probe ask --timeout 2m http://%s & done; wait", clients, addrs[0]))
	if strings.Contains(out, "refused") || strings.Count(out, "\n") < clients-1 {
		t.Errorf("the clients got %s", out)
	}
}

func TestE2EPortsCloseIfTheFirewallCannotBeCopied(t *testing.T) {
	long(t)
	testenv.NeedsPrograms(t, "nft")
	c, addrs := withWebsite(t)
	deep := "add table inet own; add chain inet own deep14 { drop; }"
	for i := 13; i > 0; i-- {
		deep += fmt.Sprintf("; add chain inet own deep%d { jump deep%d; }", i, i+1)
	}
	c.sh("n1", "nft '"+deep+"; add chain inet own in { type filter hook input priority 0; tcp dport 5432 jump deep1; }'")
	const why = "published ports are closed to other machines, because the host's firewall cannot be applied to them: " +
		"cannot copy table inet own: its chains are nested too deeply"
	c.sh("n1", "swarmnet service create --name db -p 5432:80 -- swarmnet whoami 2>&1", why)
	c.findsOpen("n1", true, "localhost:5432")
	if r := decode[[]probe.Reply](t, c.must(lab.Outside, "probe", "ask", "--timeout", "1s", "http://192.0.2.1:5432"))[0]; r.Err == "" {
		t.Fatal("the new port is open")
	}
	c.diagnoses("n1", 1, "closed-port wrong .*all "+why)
	c.findsOpen(lab.Outside, false, addrs...)

	c.sh("n1", "nft flush chain inet own deep2")
	c.findsOpen(lab.Outside, true, append(addrs, "192.0.2.1:5432")...)
}
