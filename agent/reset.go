package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
	overlaykernel "github.com/swarmnet/swarmnet/overlay/kernel"
)

// Undone describes the changes of Reset.
type Undone struct {
	Workloads int      // the number of tasks and sandboxes that were removed
	Restored  []string // settings that have their former values again, as NAME=VALUE
	Kept      []string // objects that stay, each with the reason
}

// OnHost reports whether an agent has set up this host, and whether its namespaces are in runDir.
func OnHost(runDir string) (setUp, inRunDir bool, err error) {
	host, err := nl.Open(hostNetns)
	if err != nil {
		return false, false, err
	}
	defer host.Close()
	_, statErr := os.Stat(Config{RunDir: runDir}.fabricFile())
	_, setUp, err = host.Link(overlaykernel.HostLink)
	return setUp, statErr == nil, err
}

// Reset ends all workloads, removes all objects of agents from the kernel and the run directory, and restores the
// host's settings. No agent may be running. After an error, Reset may be called again.
func Reset(ctx context.Context, cfg Config) (Undone, error) {
	cfg = cfg.withDefaults()
	done := Undone{Restored: []string{}, Kept: []string{}} // in JSON, empty lists and not null
	p, err := newParts(cfg, nil)                           // without a gossip key
	if err != nil {
		return done, err
	}
	if err := removeFloating(ctx, cfg); err != nil {
		return done, err
	}
	var keepNoWorkload map[model.TaskID]bool
	if done.Workloads, err = removeWorkloads(ctx, cfg, p.sandboxes, keepNoWorkload); err != nil {
		return done, err
	}
	keepNoCNIAttachment := func(string) bool { return false }
	p.sandboxes.PruneAttachments(ctx, keepNoCNIAttachment)
	var keepNoVLANDevice []string
	err = errors.Join(p.sandboxes.PruneParents(ctx, keepNoVLANDevice), p.balancer.Remove(ctx), p.fabric.Remove(ctx))
	if err != nil {
		return done, err
	}
	if err := restoreSysctls(cfg.sysctlFile(), &done); err != nil {
		return done, err
	}
	_ = os.Remove(cfg.netnsDir()) // it stays if it has namespaces of others
	return done, errors.Join(os.RemoveAll(cfg.workloadsDir()), os.RemoveAll(cfg.sysctlFile()),
		os.RemoveAll(cfg.journalFile()))
}

// restoreSysctls undoes the changes in a record, the newest first. The fabric has undone its forwarding
// already. If an older daemon has made the host a router, it stays one if another program may rely on that, with the
// settings that forwarding needs.
func restoreSysctls(record string, done *Undone) error {
	changes, err := nl.RecordedSysctls(record)
	if err != nil {
		return err
	}
	host, err := nl.Open(hostNetns)
	if err != nil {
		return err
	}
	defer host.Close()
	links, err := host.Links()
	if err != nil {
		return err
	}
	forwards6 := false // IPv6 forwarding stays on; it was set after accept_ra, so this loop sees it first
	for _, s := range slices.Backward(changes) {
		if link := newRoutedLink(s, links); link != "" {
			done.Kept = append(done.Kept, fmt.Sprintf("%s=%s: %s may need it", s.Name(), s.Set, link))
			forwards6 = forwards6 || s.Key == "net/ipv6/conf/all/forwarding"
			continue
		}
		if forwards6 && path.Base(s.Key) == "accept_ra" {
			done.Kept = append(done.Kept, fmt.Sprintf("%s=%s: a host that forwards needs it", s.Name(), s.Set))
			continue
		}
		undone, err := host.UndoSysctl(s)
		if err != nil {
			return err
		}
		if undone {
			done.Restored = append(done.Restored, s.Name()+"="+s.Was)
		}
	}
	return nil
}

// routedKinds are the kinds of links for which a host forwards: those of containers, pods, guests and tunnels.
var routedKinds = strings.Fields(`bridge veth netkit tuntap openvswitch
	wireguard ovpn xfrm vti vti6 ppp vxlan geneve ipip sit ip6tnl gre ip6gre`)

// newRoutedLink returns a link of routedKinds that has appeared after s turned forwarding on, or "". Its owner, such as
// Docker, Kubernetes or a VPN, has found forwarding on, and would not turn it on again.
func newRoutedLink(s nl.SysctlChange, links []nl.Link) string {
	// Turning forwarding on makes the kernel set it for each link, too. With has these settings, so it names the links
	// that existed then, as in net/ipv4/conf/eth0/forwarding. For other changes, it is empty.
	if len(s.With) == 0 {
		return ""
	}
	for _, l := range links {
		ofLink := func(with nl.SysctlChange) bool { return path.Base(path.Dir(with.Key)) == l.Name }
		if slices.Contains(routedKinds, l.Kind) && !slices.ContainsFunc(s.With, ofLink) {
			return l.Name
		}
	}
	return ""
}
