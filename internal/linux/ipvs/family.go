package ipvs

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"

	"github.com/mdlayher/genetlink"
	"golang.org/x/sys/unix"
)

// ErrAbsent means that the kernel has no IPVS.
var ErrAbsent = errors.New("this kernel has no IPVS (CONFIG_IP_VS, module ip_vs)")

var cachedFamilyID atomic.Uint32

// familyID returns the ID of IPVS's generic netlink family. If IPVS is a module, Linux 5.16 and later load it
// for this request.
func familyID() (uint16, error) {
	if n := cachedFamilyID.Load(); n != 0 {
		return uint16(n), nil
	}
	c, err := genetlink.Dial(nil)
	if err != nil {
		return 0, fmt.Errorf("cannot open generic netlink: %w", err)
	}
	defer c.Close()
	f, err := c.GetFamily("IPVS")
	switch {
	case errors.Is(err, unix.ENOENT):
		return 0, ErrAbsent
	case err != nil:
		return 0, fmt.Errorf("cannot ask for IPVS: %w", err)
	}
	cachedFamilyID.Store(uint32(f.ID))
	return f.ID, nil
}

// Loaded reports whether IPVS is loaded, without loading it. If it is not loaded, there are no IPVS objects.
func Loaded() bool {
	_, err := os.Stat("/proc/self/net/ip_vs")
	return err == nil
}
