// Package distro gives advice that fits the host's Linux distribution.
package distro

import (
	"fmt"
	"os"
	"regexp"
	"strings"
)

// installers has the command that installs a package, by the ID in os-release(5). No command may replace a package
// that provides the wanted package. `apt install` would: it removes Docker's containerd.io for containerd, and Docker
// with it.
var installers = map[string]string{
	"debian": "apt satisfy",
	"ubuntu": "apt satisfy",
	"fedora": "dnf install",
	"rhel":   "dnf install",
	"suse":   "zypper install",
	"arch":   "pacman -S",
	"alpine": "apk add",
}

// Install returns a phrase that asks the reader to install a package, with the command if the distribution is known.
func Install(name string) string {
	release, _ := os.ReadFile("/etc/os-release") // without it, the distribution is unknown
	return install(string(release), name)
}

func install(release, name string) string {
	for _, line := range regexp.MustCompile(`(?m)^ID(?:_LIKE)?=["']?([^"'\n]*)`).FindAllStringSubmatch(release, -1) {
		for id := range strings.FieldsSeq(line[1]) {
			if command, known := installers[id]; known {
				return fmt.Sprintf("install %s with `%s %[1]s`", name, command)
			}
		}
	}
	return "install " + name
}
