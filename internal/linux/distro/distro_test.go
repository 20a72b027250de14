package distro

import "testing"

func TestAdviceFitsTheDistribution(t *testing.T) {
	for release, want := range map[string]string{
		"VERSION_ID=\"13\"\nID=debian\n":                  " with `apt satisfy runc`",
		"ID=linuxmint\nID_LIKE=ubuntu":                    " with `apt satisfy runc`",
		"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n":  " with `dnf install runc`",
		"ID='opensuse-leap'\nID_LIKE='opensuse suse'\n":   " with `zypper install runc`",
		"ID=nixos\n# ID_LIKE=debian\nVARIANT_ID=alpine\n": "",
		"": "",
	} {
		if got := install(release, "runc"); got != "install runc"+want {
			t.Errorf("%q: %s", release, got)
		}
	}
}
