package ipvs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// Probe tests all IPVS features that the balancer needs, in a temporary namespace. The error names the missing option
// of the kernel.
func Probe(s Scheduler) error {
	if err := ensureLoaded(familyID); err != nil {
		return err
	}
	ns, err := netns.New()
	if err != nil {
		return err
	}
	defer ns.Close()
	c, err := Open(ns.Path())
	if err != nil {
		return err
	}
	defer c.Close()
	config, err := c.handle.GetConfig()
	switch {
	case errors.Is(err, unix.EPERM):
		return errors.New("IPVS is not for this user namespace (Linux 6.11 allows it)")
	case err != nil:
		return fmt.Errorf("IPVS: %w", err)
	case config.TimeoutTCP == 0:
		return errors.New("IPVS does not balance TCP (CONFIG_IP_VS_PROTO_TCP)")
	case config.TimeoutUDP == 0:
		return errors.New("IPVS does not balance UDP (CONFIG_IP_VS_PROTO_UDP)")
	}
	if _, err := c.EnsureSettings(context.Background(), ns.Path(), true); errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w (CONFIG_IP_VS_NFCT)", err)
	} else if err != nil {
		return err
	}
	families := []bool{false}
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil {
		families = append(families, true)
	}
	for _, v6 := range families {
		k := Marked(1, v6)
		_, err := c.Apply(context.Background(), Diff(nil, Table{k: NewService(s)}))
		switch {
		case errors.Is(err, unix.ENOENT):
			return fmt.Errorf("IPVS has no scheduler %s (CONFIG_IP_VS_%s, module ip_vs_%s)", s, strings.ToUpper(string(s)), s)
		case errors.Is(err, unix.EAFNOSUPPORT):
			return errors.New("IPVS does not balance IPv6 (CONFIG_IP_VS_IPV6)")
		case err != nil:
			return err
		}
	}
	return nil
}
