package lab

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
)

// CutPair drops all packets between two nodes, in both directions. Both still reach all other nodes. The switch drops
// the packets, so the nodes have no sign of it, and it lasts through their reboots.
func (l *Lab) CutPair(node, peer string) error { return l.askForPair("cut-pair", node, peer) }

// HealPair undoes CutPair.
func (l *Lab) HealPair(node, peer string) error { return l.askForPair("heal-pair", node, peer) }

func (l *Lab) askForPair(op, node, peer string) error {
	if node == peer {
		return fmt.Errorf("%s is named twice: expected two different nodes", node)
	}
	for _, name := range []string{node, peer} {
		if _, err := l.node(name); err != nil {
			return err
		}
		if home, _ := l.HomeOf(name); home != "" {
			return fmt.Errorf("%s is behind the router of %s, so it has no link of its own to another node", name, home)
		}
	}
	_, err := ask(supervisorSocket(l.dir), request{Op: op, Node: node, Peer: peer}, askTimeout)
	return err
}

// pair is one direction of the link between two nodes.
type pair struct{ from, to string }

func (s *supervisor) connectPair(node, peer string, join bool) error {
	both := []pair{{node, peer}, {peer, node}}
	cut := slices.DeleteFunc(slices.Clone(s.cutPairs), func(p pair) bool { return slices.Contains(both, p) })
	if !join {
		cut = append(cut, both...)
	}
	return s.setCutPairs(cut)
}

func (s *supervisor) healPairsOf(node string) error {
	ofNode := func(p pair) bool { return p.from == node || p.to == node }
	return s.setCutPairs(slices.DeleteFunc(slices.Clone(s.cutPairs), ofNode))
}

// setCutPairs filters by MAC addresses, because a NAT gateway or a slow line changes the port, but not the address.
func (s *supervisor) setCutPairs(cut []pair) error {
	if slices.Equal(cut, s.cutPairs) {
		return nil
	}
	chain := nft.Chain{Name: "pairs", Base: &nft.Base{Type: "filter", Hook: unix.NF_INET_FORWARD}}
	for _, p := range cut {
		between := nft.EtherFromTo(underlayMAC(p.from), underlayMAC(p.to))
		chain.Rules = append(chain.Rules, nft.R(nft.Bridge, between, nft.Drop()))
	}
	tables, err := nft.OpenHere()
	if err != nil {
		return err
	}
	defer tables.Close()
	table := nft.Table{Family: nft.Bridge, Name: "cut", Chains: []nft.Chain{chain}}
	if _, err := tables.Ensure(context.Background(), &nft.Memo{}, table); err != nil {
		return fmt.Errorf("cannot filter on the lab's switch: %w", err)
	}
	s.cutPairs = cut
	return nil
}

// cutFrom returns NodeStatus.CutFrom.
func (s *supervisor) cutFrom(node string) string {
	var peers []string
	for _, p := range s.cutPairs {
		if p.from == node {
			peers = append(peers, p.to)
		}
	}
	return strings.Join(peers, ",")
}
