package firewall

import (
	"strings"
	"testing"
)

func FuzzListed(f *testing.F) {
	f.Add("-P FORWARD DROP\n-N user\n-A FORWARD ! -i br+ -s 10.0.0.0/8 -p tcp --dports 1:5,22 -j user\n")
	f.Add(`-A FORWARD -m comment --comment "a \" b" --ctorigdstport 80 --ctstate NEW -j`)
	f.Fuzz(func(t *testing.T, list string) {
		others, ours := Listed("ip", "FORWARD", list).Apart()
		if len(others.Rules) > strings.Count(list, "-A") || ours != nil && !strings.Contains(list, Comment) {
			t.Errorf("rules %+v, ours %v", others.Rules, ours)
		}
	})
}
