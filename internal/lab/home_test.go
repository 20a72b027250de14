package lab

import (
	"strings"
	"testing"
)

func FuzzHomes(f *testing.F) {
	for _, seed := range []string{"n2,n3 n4:random", "n1", "n4 n4", "n4,", "outside", "n250", ":random"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var c Config
		for word := range strings.FieldsSeq(text) {
			h, _ := ParseHome(word)
			c.Homes = append(c.Homes, h)
		}
		c, err := c.withHomes()
		for i, h := range c.Homes {
			for _, node := range h.Nodes {
				n, _ := nodeIndex(node)
				home, _ := homeOf(c.Homes, node)
				if err == nil && (home != homeName(i) || n <= c.Managers || n > c.Managers+c.Workers) {
					t.Errorf("%s is no worker of one home: %+v", node, c)
				}
			}
		}
	})
}
