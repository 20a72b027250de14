package sandbox

import (
	"strings"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
	"github.com/swarmnet/swarmnet/model"
)

// markPrefix is the prefix of the ifalias of both ends of our interfaces. The rest has the names of the sandbox and
// the interface, so that `ip link` in the fabric shows the sandbox of each port.
const markPrefix = "swarmnet "

func mark(sandbox string, i Interface) string { return markPrefix + sandbox + " " + i.Name }

// mark returns the ifalias of the fabric's end. An engine chooses the name of the interface after it was made.
func (w *wiring) mark(sandbox string, i Interface) string {
	if w.adopted {
		i.Name = "adopted"
	}
	return mark(sandbox, i)
}

func isOurs(l nl.Link) bool { return strings.HasPrefix(l.Alias, markPrefix) }

// OwnerOfPort returns the name of the sandbox in the ifalias of one of our interfaces, or an empty string for any other
// ifalias.
func OwnerOfPort(alias string) string {
	rest, ok := strings.CutPrefix(alias, markPrefix)
	name, _, ok2 := strings.Cut(rest, " ")
	if !ok || !ok2 {
		return ""
	}
	return name
}

// portName returns the name of the fabric's end of an interface. It is a hash, because names are limited to 15
// characters.
func portName(sandbox string, vni model.VNI) string {
	return "ve" + model.ShortID(model.DeriveID("port", sandbox, vni.String()))
}
