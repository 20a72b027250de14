package containerd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

const (
	appArmorParser = "sbin/apparmor_parser"
	appArmorName   = "swarmnet-default"
	appArmorPeers  = `"{,**//&}` + appArmorName + `{,//&**}"`
)

// appArmorProfile is the profile of all containers. Without one, a program would get the profile that the host has for
// its path, such as /usr/sbin/mysqld. Capabilities and seccomp decide on the rest, so --cap-add works.
//
// The label of a process can be a stack of profiles, such as swarmnet-default//&unconfined after `runc exec` on Ubuntu
// 25.10. The kernel sorts a stack by name, so ours can have any place in it.
const appArmorProfile = `profile ` + appArmorName + ` flags=(attach_disconnected,mediate_deleted) {
  file,
  capability,
  network,
  unix,
  mount,
  remount,
  umount,
  pivot_root,
  signal (receive),
  signal (send) peer=` + appArmorPeers + `,
  ptrace (readby, tracedby),
  ptrace (read, trace) peer=` + appArmorPeers + `,

  deny /proc/{kcore,sysrq-trigger} rwklx,
  deny /proc/sys/kernel/{core_pattern,modprobe} w,
  deny /sys/{firmware,kernel/security}/** rwklx,
}
`

// AppArmor loads the profile for containers if the kernel lacks it, and returns its name. That is empty if the host has
// no profiles. root is "/" except in tests.
func AppArmor(root string) (string, error) {
	ours, some := hasProfile(root, appArmorName)
	if ours {
		return appArmorName, nil
	}
	if !some || !exists(root+appArmorParser) {
		return "", nil
	}
	if err := loadAppArmor(context.Background(), root); err != nil {
		return "", err
	}
	return appArmorName, nil
}

// AppArmorFor is like AppArmor, for a container that may have asked for another profile or for none.
func AppArmorFor(root string, access model.HostAccess) (string, error) {
	switch name := access.AppArmor; {
	case name == "" && !access.Privileged:
		return AppArmor(root)
	case name == "" || name == model.Unconfined:
		return "", nil
	}
	if loaded, _ := hasProfile(root, access.AppArmor); !loaded {
		return "", fmt.Errorf("this node has no AppArmor profile %s: load it with apparmor_parser", access.AppArmor)
	}
	return access.AppArmor, nil
}

// ReloadAppArmor replaces the profile in the kernel, which another version may have loaded. Running containers get the
// new rules at once. It leaves a profile that the host's own files define.
func ReloadAppArmor(ctx context.Context, root string) error {
	ours, _ := hasProfile(root, appArmorName)
	if !ours || !exists(root+appArmorParser) || exists(root+"etc/apparmor.d/"+appArmorName) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	return loadAppArmor(ctx, root)
}

// hasProfile reports whether the kernel has a profile, and whether it has any.
func hasProfile(root, name string) (has, some bool) {
	loaded, _ := os.ReadFile(root + "sys/kernel/security/apparmor/profiles") // without AppArmor there are none
	return strings.Contains("\n"+string(loaded), "\n"+name+" ("), len(loaded) > 0
}

// appArmorABI returns the line that fixes the kinds of access that the profile governs. Without it, the distribution
// decides, and a newer kind is denied because no rule allows it: on Debian 13, user namespaces. AppArmor 2 has no ABIs.
func appArmorABI(root string) string {
	const abi = "abi/3.0"
	if !exists(root + "etc/apparmor.d/" + abi) {
		return ""
	}
	return "abi <" + abi + ">,\n"
}

func loadAppArmor(ctx context.Context, root string) error {
	cmd := exec.CommandContext(ctx, root+appArmorParser, "--replace", "--skip-cache")
	cmd.Stdin = strings.NewReader(appArmorABI(root) + appArmorProfile)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot load the AppArmor profile for containers: %w: %q", err, out)
	}
	return nil
}
