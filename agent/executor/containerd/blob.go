package containerd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/containerd/api/services/content/v1"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
)

const (
	// blobAttempts is the number of requests in a row that may bring nothing of a blob.
	blobAttempts = 2
	blobPause    = 500 * time.Millisecond
)

// fetch copies a blob unless it is stored. It goes on where an earlier download has ended, and tells
// has how many bytes the node has.
func (e *Engine) fetch(ctx context.Context, c *client, open registry.BlobSource, d oci.Descriptor,
	has func(int64)) error {
	if err := d.Digest.Validate(); err != nil {
		return fmt.Errorf("its part %q: %w", d.Digest, err)
	}
	unlock, err := e.lock(ctx, d.Digest.String())
	if err != nil {
		return err
	}
	defer unlock()
	if stored, err := c.has(ctx, d.Digest); stored || err != nil {
		has(d.Size)
		return err
	}
	var most int64
	for idle := 1; ; idle++ {
		err := c.resume(ctx, open, d, func(n int64) {
			has(n)
			if n > most {
				most, idle = n, 0
			}
		})
		if later, ok := errors.AsType[*registry.LaterError](err); !ok || !later.At.IsZero() || idle >= blobAttempts {
			return err
		}
		if !wake.Sleep(ctx, blobPause) {
			return ctx.Err()
		}
	}
}

// resume adds the rest of a blob to what containerd has of it. containerd checks the digest.
func (c *client) resume(ctx context.Context, open registry.BlobSource, d oci.Descriptor, has func(int64)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.content.Write(ctx)
	if err != nil {
		return err
	}
	ref, offset := "pull-"+d.Digest.Encoded(), int64(0)
	send := func(action content.WriteAction, data []byte) error {
		// If sending fails, Recv returns the reason.
		_ = stream.Send(&content.WriteContentRequest{
			Action: action, Ref: ref, Total: d.Size, Expected: d.Digest.String(), Offset: offset, Data: data,
		})
		m, err := stream.Recv()
		if err == nil {
			offset = m.GetOffset()
			has(offset)
		}
		return err
	}
	switch err := send(content.WriteAction_STAT, nil); {
	case status.Code(err) == codes.Unavailable: // the last writer has not ended yet
		return &registry.LaterError{Err: plain(err)}
	case err != nil:
		return unless(codes.AlreadyExists, err)
	}
	defer func() { // containerd has released the blob when it ends the stream
		_ = stream.CloseSend()
		_, _ = stream.Recv()
	}()
	if offset < d.Size {
		body, err := open(ctx, d, offset)
		if err != nil {
			return err
		}
		defer body.Close()
		for buf := make([]byte, min(chunkSize, d.Size-offset)); offset < d.Size; {
			n, readErr := readChunk(body, buf[:min(chunkSize, d.Size-offset)])
			if err := send(content.WriteAction_WRITE, buf[:n]); err != nil {
				return unless(codes.AlreadyExists, err)
			}
			if readErr != nil && offset < d.Size {
				return &registry.LaterError{Err: fmt.Errorf("the download broke off: %w", readErr)}
			}
		}
	}
	err = send(content.WriteAction_COMMIT, nil)
	if status.Code(err) == codes.FailedPrecondition {
		_, _ = c.content.Abort(ctx, &content.AbortRequest{Ref: ref})
		return fmt.Errorf("its part %s arrived damaged", d.Digest)
	}
	return unless(codes.AlreadyExists, err)
}
