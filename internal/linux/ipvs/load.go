package ipvs

import (
	"context"
	"errors"
	"os/exec"
	"time"
)

const modprobeTimeout = 20 * time.Second

// ensureLoaded runs modprobe if lookup finds no IPVS, because before Linux 5.16 the module has no alias for its netlink
// family. Schedulers need no such help: ip_vs requests their modules by name.
func ensureLoaded(lookup func() (uint16, error)) error {
	if _, err := lookup(); !errors.Is(err, ErrAbsent) {
		return err
	}
	modprobe, err := exec.LookPath("modprobe")
	if err != nil {
		modprobe = "/sbin/modprobe"
	}
	ctx, cancel := context.WithTimeout(context.Background(), modprobeTimeout)
	defer cancel()
	// -b respects the host's blacklist, as loading by alias does. The second lookup has the result.
	_ = exec.CommandContext(ctx, modprobe, "-b", "ip_vs").Run()
	_, err = lookup()
	return err
}
