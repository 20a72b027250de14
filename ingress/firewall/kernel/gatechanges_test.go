package kernel

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/ingress"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

func TestKernelGateHoldsNothingOfOtherPrograms(t *testing.T) {
	const start = `ipset create office hash:net family $INET; ipset add office $WHO
		$T -A INPUT -m conntrack --ctstate ESTABLISHED -j ACCEPT; $T -A INPUT -m set ! --match-set office src -j DROP
		$T -A INPUT -p tcp -m hashlimit --hashlimit-name web --hashlimit-above 1/hour --hashlimit-burst $BURST -j DROP`
	eachFirewall(t, start, func(t *testing.T, f testFamily, variant string) {
		s := newSite(t, f, true)
		s.run(variant, "WHO=$A BURST=1\n"+start)
		s.expect("a:80 !b:80")
		s.run(variant, `$T -F; ipset destroy; test -z "$(ipset list -name)"
			test ! -e /proc/net/ipt_hashlimit/web -a ! -e /proc/net/ip6t_hashlimit/web
			WHO=$B BURST=3
			`+start)
		s.expect("!a:80 b:80 b:80 b:80")
	})
}

func TestKernelGateClosesPortsIfItCannotCopyTheRules(t *testing.T) {
	testenv.NeedsPrograms(t, "iptables-nft")
	s := newSite(t, testV4, true)
	s.run("nft", input("", "accept", "tcp dport 443 drop")+"$T -A INPUT -s 192.0.2.99 -j DROP")
	s.expect("a:80 b:80")
	deep := "add chain inet own deep14 { drop; }"
	for i := 13; i > 0; i-- {
		deep += fmt.Sprintf("; add chain inet own deep%d { jump deep%d; }", i, i+1)
	}
	sh(t, s.host, "nft '"+deep+"; add rule inet own in tcp dport 5432 jump deep1'; iptables-nft -A INPUT -s 192.0.2.200 -j DROP")
	fails := func(which string) {
		t.Helper()
		if err := s.gate.Prepare(t.Context(), s.ports); err != nil {
			t.Fatal(err)
		}
		err := s.gate.Ensure(t.Context())
		if text := fmt.Sprint(err); !strings.HasPrefix(text, which+" published ports are closed") ||
			!strings.HasSuffix(text, "table inet own: its chains are nested too deeply") {
			t.Fatalf("got %v", err)
		}
	}
	s.ports = append(s.ports, ingress.PortKey{Protocol: model.TCP, Published: 5432})
	s.gate.admission.isFailing, s.gate.admission.graceEnds = true, time.Now().Add(time.Hour)
	fails("new")
	s.expect("!a:5432 a:80 !b:80 !a:443") // the other table has its new rule

	s.gate.admission.graceEnds = time.Now()
	fails("all")
	s.expect("!a:5432 !a:80")
	s.restart(s.gate.cfg)
	fails("all")
	s.expect("!a:5432 !a:80")

	s.run("", "nft flush chain inet own deep3")
	s.expect("a:80 a:5432 !a:443")
}

func TestAdmissionKeepsCheckedPortsOpenForAWhile(t *testing.T) {
	began, failure := time.Unix(1, 0), fmt.Errorf("failure")
	failedAt := began.Add(time.Hour)
	a := admission{}.after(nil, began).after(failure, failedAt).after(failure, failedAt.Add(failureGrace/2))
	if a.closesAll(failedAt.Add(failureGrace-1)) || !a.closesAll(failedAt.Add(failureGrace)) {
		t.Errorf("the grace ends at %v, after a failure at %v", a.graceEnds, failedAt)
	}
}

// handles lists the gate's chains and sets. The kernel never uses a handle twice.
func (s *site) handles(pattern string) string {
	return sh(s.t, s.host, "nft -t -a list table inet swarmnet_gate_own | grep '"+pattern+".*# handle'")
}

func TestKernelAChangeWritesOnlyWhatHasChanged(t *testing.T) {
	s := newSite(t, testV4, true)
	s.run("", input("set bans { type $TYPE; }\nchain web { tcp dport 443 drop; }", "accept", "$IP saddr @bans drop; jump web"))
	all, kept := s.handles(""), s.handles(`\(set bans\|chain new.web\)`)
	s.run("", "nft add element inet own bans { $B }")
	s.expect("!b:80 a:80")
	if now := s.handles(""); now != all {
		t.Errorf("a ban has changed\n%s\nto\n%s", all, now)
	}
	s.run("", "nft add rule inet own in tcp dport 5432 drop")
	s.expect("!b:80 a:80 !a:443 !a:5432")
	if now := s.handles(`\(set bans\|chain new.web\)`); now != kept {
		t.Errorf("a rule has changed\n%s\nto\n%s", kept, now)
	}

	// Another program empties the copy, and a ban changes while no daemon runs.
	s.run("", "nft flush set inet swarmnet_gate_own "+strings.Fields(kept)[1])
	s.expect("!b:80")
	s.restart(s.gate.cfg)
	s.run("", "nft 'flush set inet own bans; add element inet own bans { 192.0.2.10 }'")
	s.expect("!a:80 b:80")
}

func TestKernelNewPortWaitsForNoList(t *testing.T) {
	s := newSite(t, testV4, true)
	s.run("", input("set bans { type $TYPE; }", "drop", "$IP saddr @bans drop; tcp dport 80 accept"))
	for _, l := range s.gate.copies.lists {
		l.updating.Lock() // as during a long listing
		defer l.updating.Unlock()
	}
	sh(t, s.host, "nft 'add element inet own bans { 192.0.2.99 }; insert rule inet own in tcp dport 80 drop; add rule inet own in accept'")
	if err := s.gate.Prepare(t.Context(), s.ports); err != nil {
		t.Fatal(err)
	}
	s.expect("!a:80 a:443")
}

func TestKernelExpiryEndsAStreamOfDatagrams(t *testing.T) {
	s := newSite(t, testV4, true)
	s.run("", input("set guests { type $TYPE; flags timeout; elements = { $A timeout 1h }; }", "drop", "$IP saddr @guests accept"))
	arrives := s.stream()
	s.run("", "nft \"flush set inet own guests; add element inet own guests { $A timeout 1s }\"")
	testwait.NoError(t, "the stream to end", func() error {
		s.pass()
		if arrives(silence) {
			return fmt.Errorf("it continues")
		}
		return nil
	})
}

// A host may save its rules with ours, and must be able to load them again.
func TestKernelCopiesCanBeSaved(t *testing.T) {
	testenv.NeedsPrograms(t, "ipset", "iptables-legacy")
	s := newSite(t, testV4, true)
	s.run("", input("limit ample { rate 99/second; }\nset nets { type $TYPE; flags interval, timeout; elements = { $FAR }; }", "accept",
		"$IP saddr @nets meta mark set 7; meta mark 7 limit name ample drop"))
	s.run("legacy", `ipset create 'a:b' hash:net,port; ipset add a:b $NEAR,443; $T -A INPUT -m set --match-set a:b src,dst -j DROP
		ipset create lan hash:net,iface; ipset add lan 10.0.0.0/8,eth1; $T -A INPUT -m set --match-set lan src,src -j DROP
		ipset create web bitmap:port range 1-99; ipset add web 81; $T -A INPUT -m set --match-set web dst -j DROP
		ipset create known bitmap:ip,mac range 10.0.0.0/24; $T -A INPUT -m set --match-set known src,src -j DROP
		ipset create six hash:ip,port family inet6; ipset add six 2001:db8::9,80
		ip6tables-legacy -A INPUT -m set --match-set six src,dst -j SET --add-set six dst,dst; ip6tables-legacy -P INPUT DROP`)
	sh(t, s.host, `(echo flush ruleset; nft list ruleset) | nft -f -`)
	s.pass()
	s.expect("a:80 !b:80 !a:443")
}

func TestKernelIPSetOfMACs(t *testing.T) {
	testenv.NeedsPrograms(t, "ipset", "iptables-nft")
	s := newSite(t, testV4, true)
	s.run("nft", closedByIPTables+`ipset create known bitmap:ip,mac range 192.0.2.0/24
		ipset add known $A,$(ip neigh show $A | cut -d' ' -f5); ipset add known $B,02:00:00:00:00:01
		$T -A INPUT -m set --match-set known src,src -j ACCEPT`)
	s.expect("a:80 !b:80")
}
