// Package petname names the containers and services for which users give no name.
package petname

import (
	"fmt"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

const (
	adjectives = "able bold brave bright calm clear clever cool deft eager fair fast fine firm fond fresh glad grand keen kind light lively merry mild neat nimble proud quick quiet ready sharp smart solid steady swift tidy vivid warm wise witty"
	nouns      = "ant badger bat bear bee bison crab crane crow deer dove duck eagle elk falcon finch fox frog gull hare hawk heron ibis jay lark lion lynx mole moose moth newt otter owl panda puma raven robin seal shrew snail stork swan tapir tern tiger toad trout vole wasp whale wolf wren yak"
)

// Free returns a name such as "calm-otter" that is not taken. It only depends on its arguments.
func Free(seed string, taken map[string]bool) string {
	first, second := strings.Fields(adjectives), strings.Fields(nouns)
	for i := 0; ; i++ {
		h := model.DeriveID("name", seed, fmt.Sprint(i))
		name := pick(first, h[:12]) + "-" + pick(second, h[12:])
		if i > 10 {
			name += "-" + h[:6]
		}
		if !taken[name] {
			return name
		}
	}
}

func pick(words []string, hash string) string {
	n := uint64(0)
	for _, c := range []byte(hash) {
		n = n*131 + uint64(c)
	}
	return words[n%uint64(len(words))]
}
