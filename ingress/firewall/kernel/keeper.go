package kernel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/google/nftables/xt"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// Config has the settings of a Keeper and of a Gate.
type Config struct {
	// HostNS is the path of the host's namespace; empty: the caller's own.
	HostNS string
	// Link is the host's interface to the fabric.
	Link string
	// Off means that the host's firewalls are not changed. The Keeper then removes our rules from iptables. It leaves
	// an entry in firewalld, because the administrator may have added it. The Gate admits everyone.
	Off bool
	// Underlay returns the name of the interface to other hosts. It may be nil.
	Underlay func() string
	// Clocks are shared with other users of our tables in the same namespace; nil: there are none.
	Clocks *nft.Clocks
}

// Keeper keeps accept rules for packets from and to the link in other firewalls that would drop them. It changes the
// chain FORWARD of iptables-nft and iptables-legacy, and the zone trusted of firewalld. It adds nothing on a host
// without such a firewall. It does not change the administrator's own tables; doctor shows the rule that they need. A
// Keeper is not safe for concurrent use.
type Keeper struct {
	cfg            Config
	memo           nft.Memo
	lastRead       time.Time
	failed         error // error of the last change
	dropsForwarded error // drops in chains that the Keeper does not change, when last read
	incomplete     bool  // a chain was unreadable then

	hasRules map[string]bool // the chains that needed our rules when last read, by their descriptions
	// forwarding has the host's global settings for that, which were last changed at forwardingChangedAt.
	forwarding          string
	forwardingChangedAt time.Time
}

// New returns a Keeper with the given settings.
func New(cfg Config) *Keeper {
	if cfg.Clocks == nil {
		cfg.Clocks = &nft.Clocks{}
	}
	return &Keeper{cfg: cfg, hasRules: map[string]bool{}}
}

const (
	// fullLook is the interval for reading the firewalls without a kernel event, because iptables-legacy causes none.
	fullLook = 10 * time.Second
	// retryInterval is the time between two attempts after a failure, if no table changes. Tools such as firewall-cmd
	// are slow.
	retryInterval = time.Minute
)

// Ensure adds and removes accept rules, and records the changes in the context's plan. If a chain drops forwarded
// packets, it returns an error with the chain and the remedy.
func (k *Keeper) Ensure(ctx context.Context) error {
	ns, err := netns.OpenOrCurrent(k.cfg.HostNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	if plan.From(ctx).IsDry() {
		return k.change(ctx, ns, !k.cfg.Off, true)
	}
	same, rest := false, fullLook
	err = k.cfg.Clocks.With(ns, func(c *nft.Conn) (err error) {
		same, err = c.Untouched(&k.memo)
		return err
	})
	if err != nil {
		return err
	}
	if k.failed != nil {
		rest = retryInterval
	} else if k.mayGetPolicy(ns) {
		rest = 0
	}
	if same && time.Since(k.lastRead) < rest {
		return errors.Join(k.failed, k.dropsForwarded)
	}
	full := !same || k.failed != nil || k.incomplete
	k.lastRead = time.Now()
	k.failed = k.change(ctx, ns, !k.cfg.Off, full)
	if k.failed != nil {
		k.dropsForwarded = nil // it would report the same
	} else if full || usesLegacy(ns, false) || usesLegacy(ns, true) {
		k.dropsForwarded = k.passes(ctx, ns)
	}
	return errors.Join(k.failed, k.dropsForwarded)
}

// mayGetPolicy reports whether another program has just turned forwarding on. Docker then sets the policy of FORWARD,
// and iptables-legacy would drop our packets until the next fullLook.
func (k *Keeper) mayGetPolicy(ns *netns.Handle) bool {
	var settings []byte
	_ = ns.Do(func() error {
		for _, key := range []string{"ipv4/ip_forward", "ipv6/conf/default/forwarding"} {
			value, _ := os.ReadFile("/proc/sys/net/" + key) // a kernel may lack IPv6
			settings = append(settings, value...)
		}
		return nil
	})
	if k.forwarding != "" && k.forwarding != string(settings) {
		k.forwardingChangedAt = time.Now()
	}
	k.forwarding = string(settings)
	return time.Since(k.forwardingChangedAt) < fullLook
}

func (k *Keeper) noteNeed(p *plan.Plan, chain string, needsRules bool) {
	if !p.IsDry() {
		k.hasRules[chain] = needsRules
	}
}

// noteChange adds a change of our rules in a chain to the plan. Only their loss is drift: when Docker starts, they become
// necessary, and then have to move. found is their number.
func (k *Keeper) noteChange(p *plan.Plan, chain string, found int, areNeeded bool) {
	if areLost := k.hasRules[chain] && areNeeded && found < 2; !areLost {
		p.ExpectChanges()
	}
	if areNeeded {
		p.Add("accept in %s", chain)
	} else {
		p.Remove("accept in %s", chain)
	}
}

// change adds or removes accept rules in iptables-legacy and, if full is set, in chains of nftables.
func (k *Keeper) change(ctx context.Context, ns *netns.Handle, open, full bool) error {
	err := k.legacy(ctx, ns, open)
	if full {
		err = errors.Join(err, k.tables(ctx, ns, open))
	}
	return err
}

// passes returns an error if a chain that the Keeper does not change drops forwarded packets, or is unreadable.
func (k *Keeper) passes(ctx context.Context, ns *netns.Handle) error {
	all, err := AllChains(ctx, ns, Forward)
	k.incomplete = err != nil
	underlay := ""
	if k.cfg.Underlay != nil {
		underlay = k.cfg.Underlay()
	}
	errs := []error{err}
	for _, c := range all {
		if lost := c.Lost(k.cfg.Link, underlay); lost != "" {
			errs = append(errs, fmt.Errorf("%s: %s", lost, c.LetForward(k.cfg.Link)))
		}
	}
	return errors.Join(errs...)
}

// Remove removes all our accept rules.
func (k *Keeper) Remove(ctx context.Context) error {
	k.memo, k.failed, k.dropsForwarded = nft.Memo{}, nil, nil
	ns, err := netns.OpenOrCurrent(k.cfg.HostNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	return errors.Join(k.change(ctx, ns, false, true), k.distrust(ctx, ns))
}

// tables adds or removes accept rules in chains of nftables.
func (k *Keeper) tables(ctx context.Context, ns *netns.Handle, open bool) error {
	conn, err := nftables.New(nftables.WithNetNSFd(ns.FD()))
	if err != nil {
		return err
	}
	return eachBase(ns, Forward, func(b base) error {
		switch t := b.chain.Table; {
		case t.Name == "filter" && b.chain.Name == "FORWARD" && t.Family != nftables.TableFamilyINet:
			return k.iptables(ctx, conn, b, open)
		case t.Name == "firewalld" && open:
			if _, shut := b.readAll().WithoutStrictness().Opening(k.cfg.Link); shut {
				return k.trust(ctx, ns)
			}
		}
		return nil
	})
}

// iptables adds, moves or removes our rules in a chain FORWARD of iptables-nft.
func (k *Keeper) iptables(ctx context.Context, conn *nftables.Conn, b base, open bool) error {
	rules, err := b.rules(b.chain.Name)
	if err != nil {
		return err
	}
	var ours, others []*nftables.Rule
	first := -1
	for i, r := range rules {
		if isOurs(r) {
			ours = append(ours, r)
			if first < 0 {
				first = i
			}
		} else {
			others = append(others, r)
		}
	}
	if !open && len(ours) == 0 {
		return nil
	}
	c := b.read(others)
	at, needed := c.Opening(k.cfg.Link)
	if open && !needed && c.Unreadable != nil { // the unread part may be the reason for our rules
		return nil
	}
	want := k.accepts(b.chain)
	if !open || !needed {
		want = nil
	}
	p, what := plan.From(ctx), toolOf(b.chain.Table.Family == nftables.TableFamilyIPv6)+" FORWARD, for "+k.cfg.Link
	defer k.noteNeed(p, what, len(want) > 0)
	if len(ours) == len(want) && (len(ours) == 0 || first == at && slices.Index(rules, ours[1]) == at+1) {
		return nil
	}
	k.noteChange(p, what, len(ours), len(want) > 0)
	if p.IsDry() {
		return nil
	}
	for _, r := range ours {
		if err := conn.DelRule(r); err != nil {
			return err
		}
	}
	for _, r := range want {
		if at < len(others) {
			r.Position = others[at].Handle
			conn.InsertRule(r)
		} else {
			conn.AddRule(r)
		}
	}
	// Another program was faster: its change causes an event and a new pass.
	if err := conn.Flush(); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot change %s: %w", what, err)
	}
	return nil
}

func toolOf(v6 bool) string {
	if v6 {
		return "ip6tables"
	}
	return "iptables"
}

// accepts returns the rules `-i LINK -j ACCEPT` and `-o LINK -j ACCEPT` with our comment, as iptables-nft writes them.
func (k *Keeper) accepts(chain *nftables.Chain) (out []*nftables.Rule) {
	for _, key := range []expr.MetaKey{expr.MetaKeyIIFNAME, expr.MetaKeyOIFNAME} {
		out = append(out, &nftables.Rule{Table: chain.Table, Chain: chain, UserData: userdata.AppendString(nil, userdata.TypeComment, firewall.Comment), Exprs: []expr.Any{
			&expr.Meta{Key: key, Register: 1}, &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: append([]byte(k.cfg.Link), 0)},
			&expr.Counter{}, &expr.Verdict{Kind: expr.VerdictAccept},
		}})
	}
	return out
}

// isOurs reports whether a rule has our comment. iptables stores comments in one of two places.
func isOurs(r *nftables.Rule) bool {
	if commentIn(r.UserData) == firewall.Comment {
		return true
	}
	return slices.ContainsFunc(r.Exprs, func(e expr.Any) bool {
		m, ok := e.(*expr.Match)
		if !ok {
			return false
		}
		c, ok := m.Info.(*xt.Comment)
		return ok && *c == firewall.Comment
	})
}
