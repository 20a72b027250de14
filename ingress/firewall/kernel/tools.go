package kernel

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/ingress/firewall"
	"github.com/swarmnet/swarmnet/internal/linux/netns"
	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// toolTimeout limits the runtime of a tool. firewall-cmd waits for the end of a reload.
const toolTimeout = 20 * time.Second

// run runs one of the host's tools in the host's namespace and returns its output.
func run(ctx context.Context, ns *netns.Handle, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, toolTimeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := ns.Do(cmd.Run); err != nil {
		return "", fmt.Errorf("`%s %s`: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(stdout.String()), nil
}

// usesLegacy reports whether iptables-legacy filters packets.
func usesLegacy(ns *netns.Handle, v6 bool) bool {
	return slices.Contains(LegacyTables(ns, v6), "filter")
}

// legacy adds or removes accept rules in the chains FORWARD of iptables-legacy, if that is in use.
func (k *Keeper) legacy(ctx context.Context, ns *netns.Handle, open bool) error {
	var errs []error
	for _, v6 := range []bool{false, true} {
		if usesLegacy(ns, v6) {
			errs = append(errs, k.openLegacy(ctx, ns, v6, open))
		}
	}
	return errors.Join(errs...)
}

// legacyChains has the names of the base chains in the table filter of iptables-legacy.
var legacyChains = map[Hook]string{Input: "INPUT", Output: "OUTPUT", Forward: "FORWARD"}

// legacyNATChains has the names of those in the table nat that translate destinations.
var legacyNATChains = map[Hook]string{Prerouting: "PREROUTING", Output: "OUTPUT"}

// AllChains returns the other firewalls' filter chains at a hook, including those of iptables-legacy.
func AllChains(ctx context.Context, ns *netns.Handle, hook Hook) ([]firewall.Chain, error) {
	out, err := Chains(ns, hook)
	errs := []error{err}
	for _, v6 := range []bool{false, true} {
		if usesLegacy(ns, v6) {
			c, err := legacyChain(ctx, ns, v6, legacyChains[hook])
			out, errs = append(out, c), append(errs, err)
		}
	}
	return out, errors.Join(errs...)
}

// NATChains is like AllChains, for the chains that translate destinations at Prerouting or Output.
func NATChains(ctx context.Context, ns *netns.Handle, hook Hook) ([]firewall.Chain, error) {
	out, err := chainsWhere(ns, translatesAt(hook))
	errs := []error{err}
	for _, v6 := range []bool{false, true} {
		if slices.Contains(LegacyTables(ns, v6), "nat") {
			c, err := legacyChainIn(ctx, ns, v6, "nat", legacyNATChains[hook])
			out, errs = append(out, c), append(errs, err)
		}
	}
	return out, errors.Join(errs...)
}

// legacyChain returns a base chain in the table filter of iptables-legacy.
func legacyChain(ctx context.Context, ns *netns.Handle, v6 bool, name string) (firewall.Chain, error) {
	return legacyChainIn(ctx, ns, v6, "filter", name)
}

func legacyChainIn(ctx context.Context, ns *netns.Handle, v6 bool, table, name string) (firewall.Chain, error) {
	list, err := run(ctx, ns, toolOf(v6)+"-legacy", "-w", "-t", table, "-S")
	family := "ip"
	if v6 {
		family = "ip6"
	}
	c := firewall.Listed(family, name, list)
	c.Table, c.Legacy, c.Unreadable = table, true, err
	return c, err
}

func (k *Keeper) openLegacy(ctx context.Context, ns *netns.Handle, v6, open bool) error {
	c, err := legacyChain(ctx, ns, v6, "FORWARD")
	if err != nil {
		return err
	}
	c, ours := c.Apart()
	tool := toolOf(v6) + "-legacy"
	at, needed := c.Opening(k.cfg.Link)
	open = open && needed
	p, what := plan.From(ctx), tool+" FORWARD, for "+k.cfg.Link
	defer k.noteNeed(p, what, open)
	if !open && len(ours) == 0 || open && slices.Equal(ours, []int{at, at + 1}) {
		return nil
	}
	k.noteChange(p, what, len(ours), open)
	if p.IsDry() {
		return nil
	}
	for _, i := range slices.Backward(ours) {
		if _, err := run(ctx, ns, tool, "-w", "-D", "FORWARD", strconv.Itoa(i+1)); err != nil {
			return err
		}
	}
	if !open {
		return nil
	}
	for _, way := range []string{"-o", "-i"} { // each is inserted before the previous one
		if _, err := run(ctx, ns, tool, "-w", "-I", "FORWARD", strconv.Itoa(at+1), way, k.cfg.Link, "-m", "comment", "--comment", firewall.Comment, "-j", "ACCEPT"); err != nil {
			return err
		}
	}
	return nil
}

// trust adds the link to firewalld's zone trusted, at runtime and permanently. If the administrator has put the link
// into another zone, it returns an error.
func (k *Keeper) trust(ctx context.Context, ns *netns.Handle) error {
	if zone, err := run(ctx, ns, "firewall-cmd", "--get-zone-of-interface="+k.cfg.Link); err == nil && zone != "" && zone != "trusted" {
		return fmt.Errorf("firewalld has %s in the zone %s, which drops forwarded traffic", k.cfg.Link, zone)
	}
	p := plan.From(ctx)
	p.Add("interface %s in firewalld's zone trusted", k.cfg.Link)
	if p.IsDry() {
		return nil
	}
	if _, err := run(ctx, ns, "firewall-cmd", "--permanent", "--zone=trusted", "--add-interface="+k.cfg.Link); err != nil {
		return err
	}
	_, err := run(ctx, ns, "firewall-cmd", "--zone=trusted", "--change-interface="+k.cfg.Link)
	return err
}

// distrust removes the link from the zone trusted. If firewalld is not running, it uses firewall-offline-cmd.
func (k *Keeper) distrust(ctx context.Context, ns *netns.Handle) error {
	if _, err := exec.LookPath("firewall-cmd"); err != nil {
		return nil
	}
	if _, err := run(ctx, ns, "firewall-cmd", "--state"); err != nil {
		if _, err := run(ctx, ns, "firewall-offline-cmd", "--zone=trusted", "--query-interface="+k.cfg.Link); err != nil {
			return nil // the link is not in the zone
		}
		_, err := run(ctx, ns, "firewall-offline-cmd", "--zone=trusted", "--remove-interface="+k.cfg.Link)
		return err
	}
	var errs []error
	for _, when := range [][]string{{"--permanent"}, nil} {
		zone := append(when, "--zone=trusted")
		if _, err := run(ctx, ns, "firewall-cmd", append(slices.Clone(zone), "--query-interface="+k.cfg.Link)...); err != nil {
			continue
		}
		_, err := run(ctx, ns, "firewall-cmd", append(slices.Clone(zone), "--remove-interface="+k.cfg.Link)...)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
