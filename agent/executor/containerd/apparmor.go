package containerd

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
)

const appArmorName = "swarmnet-default"

// appArmorProfile is the profile of all containers. Without one, a program would get the profile that the host has for
// its path, such as /usr/sbin/mysqld. Capabilities and seccomp decide on the rest, so --cap-add works.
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
  signal (send) peer=` + appArmorName + `,
  ptrace (readby, tracedby),
  ptrace (read, trace) peer=` + appArmorName + `,

  deny /proc/{kcore,sysrq-trigger} rwklx,
  deny /proc/sys/kernel/{core_pattern,modprobe} w,
  deny /sys/{firmware,kernel/security}/** rwklx,
}
`

// AppArmor loads the profile for containers if the kernel lacks it, and returns its name. That is empty if the host has
// no profiles. root is "/" except in tests.
func AppArmor(root string) (string, error) {
	loaded, _ := os.ReadFile(root + "sys/kernel/security/apparmor/profiles") // without AppArmor there are none
	if strings.Contains("\n"+string(loaded), "\n"+appArmorName+" (") {
		return appArmorName, nil
	}
	parser := root + "sbin/apparmor_parser"
	if len(loaded) == 0 || !exists(parser) {
		return "", nil
	}
	cmd := exec.Command(parser, "--replace", "--skip-cache")
	cmd.Stdin = strings.NewReader(appArmorProfile)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("cannot load the AppArmor profile for containers: %w: %q", err, out)
	}
	return appArmorName, nil
}
