package containerd

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/model"
)

// mountArguments returns the flags and the data for mount(2). It looks up the server, because the kernel needs its
// address.
func mountArguments(ctx context.Context, o model.VolumeOptions,
	lookUp func(context.Context, string) ([]string, error),
) (flags uintptr, data string, err error) {
	var rest []string
	server := serverOf(o)
	for _, option := range splitOptions(o.Options) {
		set, unset, known := mountFlag(option)
		key, value, _ := strings.Cut(option, "=")
		switch {
		case known:
			flags = flags&^unset | set
		case (key == "addr" || key == "ip") && namesServer(o.Type):
			server = value
		default:
			rest = append(rest, option)
		}
	}
	server = strings.Trim(server, "[]")
	if server != "" {
		if _, err := netip.ParseAddr(server); err != nil {
			all, err := lookUp(ctx, server)
			if len(all) == 0 {
				return 0, "", fmt.Errorf("its server %q cannot be found: %w", server, err)
			}
			is4 := func(addr string) bool { return !strings.Contains(addr, ":") }
			server = all[max(0, slices.IndexFunc(all, is4))]
		}
		rest = append([]string{"addr=" + server}, rest...)
	}
	return flags, strings.Join(rest, ","), nil
}

// splitOptions splits at commas. Two commas in a password of CIFS stand for one, and stay.
func splitOptions(s string) (out []string) {
	for option := range strings.SplitSeq(strings.ReplaceAll(s, ",,", "\x00"), ",") {
		if option != "" {
			out = append(out, strings.ReplaceAll(option, "\x00", ",,"))
		}
	}
	return out
}

func namesServer(kind string) bool {
	return slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3"}, kind)
}

// serverOf returns the host in a device such as //HOST/SHARE or HOST:/PATH, or "".
func serverOf(o model.VolumeOptions) string {
	if !namesServer(o.Type) {
		return ""
	}
	if share, ok := strings.CutPrefix(strings.ReplaceAll(o.Device, `\`, "/"), "//"); ok {
		host, _, _ := strings.Cut(share, "/")
		return host
	}
	return o.Device[:max(0, strings.Index(o.Device, ":/"))]
}

// mountFlag returns the flags that an option of mount(8) sets and clears. Other options are for the file system.
func mountFlag(option string) (set, unset uintptr, known bool) {
	for _, f := range [...]struct {
		on, off string
		flag    uintptr
	}{
		{"ro", "rw", unix.MS_RDONLY}, {"nosuid", "suid", unix.MS_NOSUID}, {"nodev", "dev", unix.MS_NODEV},
		{"noexec", "exec", unix.MS_NOEXEC}, {"sync", "async", unix.MS_SYNCHRONOUS}, {"dirsync", "", unix.MS_DIRSYNC},
		{"noatime", "atime", unix.MS_NOATIME}, {"nodiratime", "diratime", unix.MS_NODIRATIME},
		{"relatime", "norelatime", unix.MS_RELATIME}, {"strictatime", "nostrictatime", unix.MS_STRICTATIME},
		{"bind", "", unix.MS_BIND}, {"rbind", "", unix.MS_BIND | unix.MS_REC},
		{"defaults", "_netdev", 0}, {"nofail", "noauto", 0}, // they come along from /etc/fstab
	} {
		switch option {
		case f.on:
			return f.flag, 0, true
		case cmp.Or(f.off, f.on):
			return 0, f.flag, true
		}
	}
	return 0, 0, slices.Contains(model.Propagations(), option)
}
