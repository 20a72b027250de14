package main

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

var (
	tagged   = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-([0-9A-Za-z.]+))??(?:-(\d+-g[0-9a-f]+))?$`)
	untagged = regexp.MustCompile(`^([0-9a-f]{4,}|dev)$`)
)

// packageVersion turns the output of git describe into a version that dpkg and rpm sort in the order of the commits.
func packageVersion(described string, commit time.Time) (string, error) {
	clean, dirty := strings.CutSuffix(described, "-dirty")
	var v string
	switch m := tagged.FindStringSubmatch(clean); {
	case m != nil && m[2] == "dev" && m[3] != "": // a shallow clone counts too few commits, so the time decides
		v = m[1] + "~dev+" + commit.Format("20060102150405") + "." + strings.Replace(m[3], "-", ".", 1)
	case m != nil:
		v = m[1]
		if m[2] != "" {
			v += "~" + m[2] // sorts before the release
		}
		if m[3] != "" {
			v += "+" + strings.Replace(m[3], "-", ".", 1)
		}
	case untagged.MatchString(clean):
		v = "0.0.0+" + commit.Format("20060102150405") + "." + clean
	default:
		return "", fmt.Errorf("the version %q is not like v1.2.3 or v1.2.3-rc.1: set VERSION", described)
	}
	if dirty {
		v += "+0.dirty"
	}
	return v, nil
}
