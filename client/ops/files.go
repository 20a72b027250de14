package ops

import (
	"context"
	"errors"
	"io"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// WriteFiles extracts a tar archive in a container. first has the settings.
func WriteFiles(ctx context.Context, local pb.LocalClient, first *pb.WriteFilesRequest, archive io.Reader) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := local.WriteFiles(ctx)
	if err != nil {
		return err
	}
	if err = stream.Send(first); err == nil {
		send := func(data []byte) error { return stream.Send(&pb.WriteFilesRequest{Data: data}) }
		_, err = io.Copy(chunks.Writer(send), archive)
	}
	if err == nil || errors.Is(err, io.EOF) { // io.EOF: the daemon has answered
		_, err = stream.CloseAndRecv()
	}
	return err
}
