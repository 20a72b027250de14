package volumetar

import (
	"archive/tar"
	"encoding/json"
	"strings"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

// Origin describes the volume from which an archive was made.
type Origin struct {
	Name   string
	Labels map[string]string
}

const (
	// originRecord is a record of the top directory. POSIX tells readers to ignore it, whereas GNU tar warns of a
	// record with an unknown name.
	originRecord = "comment"
	originPrefix = "swarmnet.volume="
	topName      = "./"
)

// addTo stores the origin in the header of the top directory. It leaves out labels that would make the archive
// unreadable, because the files matter more.
func (o Origin) addTo(h *tar.Header) {
	if h.Name != topName || len(o.Labels) == 0 {
		return
	}
	text, _ := json.Marshal(o) // texts cannot fail
	if len(text) <= untar.MaxHeader-maxXattrs-blockSize {
		h.PAXRecords[originRecord] = originPrefix + string(text)
	}
}

func originOf(h *tar.Header) (o Origin, found bool) {
	text, marked := strings.CutPrefix(h.PAXRecords[originRecord], originPrefix)
	found = marked && h.Name == topName && json.Unmarshal([]byte(text), &o) == nil
	return o, found
}
