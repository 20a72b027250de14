package volumetar

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/storage/untar"
)

func TestLargeHolesAreNotStoredForASmallerMap(t *testing.T) {
	var data []untar.Extent
	for i := range int64(2 * portableExtents) {
		data = append(data, untar.Extent{Offset: i << 25, Length: blockSize})
	}
	want := lengthOf(data)
	if got := lengthOf(fitMap(data)); got != want {
		t.Errorf("the archive stores %d bytes for %d", got, want)
	}
}

func TestPackRefusesWhatUnpackWould(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	must(t, err)
	defer root.Close()
	must(t, root.MkdirAll(strings.Repeat(strings.Repeat("n", 255)+"/", 129), 0o700))
	if err := Pack(t.Context(), io.Discard, root.Name()); !strings.Contains(fmt.Sprint(err), "at most 32768") {
		t.Errorf("got %v", err)
	}
}
