package compose

import (
	"path"
	"strings"
)

// An empty variable in the source of a mount gives a valid path to other files: ${ROOT}/ is the node's whole file
// system, and /srv/${SITE} has the data of all sites.

// gap is a variable that has put nothing into a text.
type gap struct {
	offset int
	name   string
	meant  bool // it has a default, as in ${NAME:-}
}

// pathSpan returns the part of a text that is the source of a mount.
type pathSpan func(text string) (start, end int)

func wholeText(text string) (start, end int) { return 0, len(text) }

// beforeTarget is the pathSpan of SOURCE:TARGET.
func beforeTarget(text string) (start, end int) {
	if end = strings.IndexByte(text, ':'); end > 0 {
		return 0, end
	}
	return len(text) + 1, len(text) + 1 // it has no source
}

// afterServer is the pathSpan of a device, which may be SERVER:PATH.
func afterServer(text string) (start, end int) {
	return strings.LastIndexByte(text, ':') + 1, len(text)
}

// refuseGaps refuses the text that has just been interpolated, if an empty variable has made its path the root, or was
// the path's last element.
func (r *reader) refuseGaps(n *node, span pathSpan) {
	start, end := span(n.text)
	for _, g := range r.gaps {
		if g.offset < start || g.offset > end {
			continue
		}
		before, after := n.text[start:g.offset], n.text[g.offset:end]
		beginsElement := before == "" || strings.HasSuffix(before, "/")
		switch {
		case path.Clean(before+after) == "/":
			r.refuseIfActive(n.Problem("the variable %s is empty, so the source would be /: give it a value", g.name))
			return
		case beginsElement && strings.Trim(after, "/") == "" && !g.meant:
			r.refuseIfActive(n.Problem("the variable %s is empty, so other files would be mounted: give it a value, "+
				"or write ${%[1]s:-} if you mean that", g.name))
			return
		}
	}
}
