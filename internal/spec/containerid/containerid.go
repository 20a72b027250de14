// Package containerid makes the ids of tasks and sandboxes. They are ordinary ids with only hexadecimal digits, because
// Portainer refuses to attach to other containers. The first digit is decimal, so a name such as db is never the
// beginning of one.
package containerid

import (
	"fmt"
	"math/big"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// New returns a random id.
func New() model.TaskID { return narrow(model.NewID()) }

// Derive returns an id that depends only on the given parts.
func Derive(parts ...string) model.TaskID { return narrow(model.DeriveID(parts...)) }

// narrow scales an id from the numbers below 2^128 to those below 10 * 16^24, which leaves 99 bits.
func narrow(id string) model.TaskID {
	n, _ := new(big.Int).SetString(id, 36)
	n.Mul(n, big.NewInt(10))
	n.Rsh(n, 128-4*24)
	id = fmt.Sprintf("%025x", n)
	// The short id is a hostname, and resolvers do not look up a number.
	if short := model.ShortID(id); !strings.ContainsAny(short, "abcdef") {
		id = short[:len(short)-1] + "a" + id[len(short):]
	}
	return model.TaskID(id)
}
