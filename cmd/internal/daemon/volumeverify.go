package daemon

import (
	"bufio"
	"bytes"
	"errors"
	"io"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/rpc/relay"
	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// A move of a volume is verified. The source sends these parts, in this order:
//   1. Data: the archive.
//   2. Listing: a checksum for each file, so that the receiver can name a file that differs.
//   3. Verifying: a marker that the checksum follows.
//   4. Checksum: the checksum of all files.
//
// The source then ends the stream without an error.

var errUnconfirmed = errors.New("the source has not confirmed the copy")

// sendChecksums sends the listing and the checksum of dir, after its archive.
func sendChecksums(stream pb.Transfer_ExportVolumeServer, dir string) error {
	send := chunks.Writer(func(p []byte) error { return stream.Send(&pb.VolumePart{Listing: p}) })
	sum, err := volumetar.List(stream.Context(), bufio.NewWriterSize(send, relay.PartSize), dir)
	if err != nil {
		return err
	}
	_ = stream.Send(&pb.VolumePart{Verifying: true}) // if this fails, so does the next Send
	return stream.Send(&pb.VolumePart{Checksum: sum})
}

// receiveVolume unpacks an archive, and compares the files with the checksums of their source, if it sends some. It
// stores the name and labels from the archive in origin.
func receiveVolume(stream pb.Transfer_ImportVolumeServer, dir string, origin *volumetar.Origin, warn func(error),
) error {
	var afterArchive *pb.VolumePart
	err := volumetar.UnpackVolume(stream.Context(), dir, chunks.Reader(func() (*pb.VolumePart, error) {
		part, err := stream.Recv()
		if part.GetVerifying() || len(part.GetListing()) > 0 {
			afterArchive = part
			err = io.EOF
		}
		return part, err
	}), origin, warn)
	if err != nil || afterArchive == nil {
		return err
	}
	// The error of Compare names the first file that differs from the listing.
	sum, err := volumetar.Compare(stream.Context(), dir, receiveListing(stream, afterArchive))
	if err != nil {
		return err
	}
	last, err := stream.Recv()
	if err != nil {
		return errUnconfirmed
	}
	if _, err = stream.Recv(); !errors.Is(err, io.EOF) { // the export may fail at its very end
		return errUnconfirmed
	}
	if !bytes.Equal(last.GetChecksum(), sum) {
		return errors.New("the copy differs from its source, which may have been changed meanwhile")
	}
	return nil
}

// receiveListing returns a reader of the listing that begins in first. It ends at the marker Verifying.
func receiveListing(stream pb.Transfer_ImportVolumeServer, first *pb.VolumePart) io.Reader {
	return io.MultiReader(bytes.NewReader(first.GetListing()), chunks.Reader(func() (*pb.VolumePart, error) {
		part, err := stream.Recv()
		if err != nil {
			return nil, errUnconfirmed
		}
		if part.GetVerifying() {
			return nil, io.EOF
		}
		return &pb.VolumePart{Data: part.GetListing()}, nil // chunks.Reader reads only Data
	}))
}
