package imagearchive

import (
	"bytes"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// magic keeps the first four bytes that are written to it.
type magic []byte

func (m *magic) Write(p []byte) (int, error) {
	*m = append(*m, p[:min(len(p), 4-len(*m))]...)
	return len(p), nil
}

// layerType returns the media type of a layer with this beginning. The digests of images depend on it.
func (m magic) layerType() string {
	switch {
	case bytes.HasPrefix(m, []byte("\x1f\x8b")):
		return oci.MediaTypeImageLayerGzip
	case string(m) == "\x28\xb5\x2f\xfd":
		return oci.MediaTypeImageLayerZstd
	}
	return oci.MediaTypeImageLayer
}
