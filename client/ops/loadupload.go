package ops

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const uploadBuffer = 256 << 10

// upload sends a node its shares, and returns its answer.
func (t *loadTarget) upload(ctx context.Context, a *imagearchive.Archive, tell func(LoadProgress),
) ([]*pb.Image, error) {
	stream, err := t.api.UploadImages(ctx)
	if err != nil {
		return nil, err
	}
	blobs, layers := t.blobs()
	offer := &pb.UploadImagesRequest{}
	for layer := range layers {
		offer.Layers = append(offer.Layers, layer.String())
	}
	_ = stream.Send(offer) // Recv returns the reason of a failure
	answer, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	for layer, image := range layers { // a node cannot ask for other files of the archive
		if !slices.Contains(answer.GetMissing(), layer.String()) {
			continue
		}
		if !a.Has(layer) {
			return nil, fmt.Errorf("image %s: %w", image, imagearchive.Lacks(layer))
		}
		blobs = append(blobs, layer)
	}
	err = t.send(a, blobs, tell, func(data []byte) error { return stream.Send(&pb.UploadImagesRequest{Data: data}) })
	if err != nil {
		return nil, err
	}
	_ = stream.CloseSend()
	answer, err = stream.Recv()
	if err == nil {
		_, _ = stream.Recv() // otherwise the node could log the call as cancelled
	}
	t.warnings = answer.GetWarnings()
	return answer.GetImages(), err
}

// blobs returns the documents of the shares, and their layers, each with the name of an image that has it.
func (t *loadTarget) blobs() (documents []digest.Digest, layers map[digest.Digest]string) {
	layers = map[digest.Digest]string{}
	for _, s := range t.shares {
		for _, v := range s.variants {
			for _, d := range v.Path {
				documents = append(documents, d.Digest)
			}
			for _, d := range v.Layers {
				layers[d.Digest] = s.Ref.Short()
			}
		}
	}
	return documents, layers
}

// send writes an archive with some blobs to a stream. It succeeds if the node has answered early.
func (t *loadTarget) send(a *imagearchive.Archive, blobs []digest.Digest, tell func(LoadProgress), to chunks.Writer,
) error {
	var names []imagearchive.Named
	for _, s := range t.shares {
		names = append(names, s.Named)
	}
	buffered := bufio.NewWriterSize(to, uploadBuffer)
	w, finish := t.compress(buffered)
	state := LoadProgress{Node: t.name, Total: a.Size(blobs)}
	counted := chunks.Writer(func(data []byte) error {
		n, err := w.Write(data)
		state.Done = min(state.Done+int64(n), state.Total)
		tell(state)
		return err
	})
	err := a.Write(counted, names, blobs)
	err = cmp.Or(err, finish()) // the compressor is closed in any case
	if err == nil {
		err = buffered.Flush()
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// compress compresses the data for another machine, because `docker save` leaves layers uncompressed.
func (t *loadTarget) compress(w io.Writer) (_ io.Writer, finish func() error) {
	if !t.relayed {
		return w, func() error { return nil }
	}
	packer, _ := zstd.NewWriter(w) // only options can fail
	return packer, packer.Close
}
