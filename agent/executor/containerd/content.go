package containerd

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/containerd/api/services/content/v1"
	"github.com/containerd/containerd/api/services/leases/v1"
	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/fieldmaskpb"

	"github.com/swarmnet/swarmnet/internal/storage/imagearchive"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
)

const (
	maxDocument = imagearchive.MaxDocument
	leaseHeader = "containerd-lease"
	// chunkSize is the most that one write to containerd carries. With the rest of its message, it must fit into the
	// buffers of 1 MiB that gRPC reuses.
	chunkSize = 1000 << 10
	// chunkTime ends a chunk early, so that a slow download shows its progress.
	chunkTime = 200 * time.Millisecond
)

// leased calls use with a context whose new blobs and snapshots containerd does not collect meanwhile. After a crash,
// the lease expires.
func (c *client) leased(ctx context.Context, use func(context.Context) error) error {
	return c.leasedAs(ctx, rand.Text(), use)
}

// leasedAs keeps the lease after a failure that may pass, so that the next call with its id finds the blobs.
func (c *client) leasedAs(ctx context.Context, id string, use func(context.Context) error) error {
	api := leases.NewLeasesClient(c.conn)
	expiry := map[string]string{"containerd.io/gc.expire": time.Now().Add(12 * time.Hour).Format(time.RFC3339)}
	_, err := api.Create(ctx, &leases.CreateRequest{ID: id, Labels: expiry})
	if unless(codes.AlreadyExists, err) != nil {
		return err
	}
	err = use(metadata.AppendToOutgoingContext(ctx, leaseHeader, id))
	if _, passing := errors.AsType[*registry.LaterError](err); passing {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dialTimeout)
	defer cancel()
	_, _ = api.Delete(ctx, &leases.DeleteRequest{ID: id, Sync: err != nil})
	return err
}

// retain adds an object that may exist already to the lease of ctx.
func (c *client) retain(ctx context.Context, kind, id string) error {
	md, _ := metadata.FromOutgoingContext(ctx)
	_, err := leases.NewLeasesClient(c.conn).AddResource(ctx,
		&leases.AddResourceRequest{ID: md.Get(leaseHeader)[0], Resource: &leases.Resource{Type: kind, ID: id}})
	return err
}

// has reports whether a blob is stored. It then stays during the lease.
func (c *client) has(ctx context.Context, d digest.Digest) (bool, error) {
	if err := c.retain(ctx, "content", d.String()); err != nil {
		return false, err
	}
	_, err := c.content.Info(ctx, &content.InfoRequest{Digest: d.String()})
	if err != nil {
		return false, unless(codes.NotFound, err)
	}
	return c.confirmBlob(ctx, d)
}

// readChunk gathers several reads. A read of a TLS connection brings at most 16 KiB, and each write to containerd costs
// a round trip.
func readChunk(r io.Reader, buf []byte) (filled int, err error) {
	for began := time.Now(); filled < len(buf) && err == nil && time.Since(began) < chunkTime; {
		var n int
		n, err = r.Read(buf[filled:])
		filled += n
	}
	return filled, err
}

// write stores a blob, and returns its digest and size.
func (c *client) write(ctx context.Context, r io.Reader) (d oci.Descriptor, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := c.content.Write(ctx)
	if err != nil {
		return d, err
	}
	ref, sum := rand.Text(), digest.Canonical.Digester()
	send := func(action content.WriteAction, data []byte) error {
		// If sending fails, Recv returns the reason.
		_ = stream.Send(&content.WriteContentRequest{Action: action, Ref: ref, Offset: d.Size, Data: data})
		_, err := stream.Recv()
		return err
	}
	for buf := make([]byte, chunkSize); ; {
		n, readErr := readChunk(r, buf)
		if n > 0 {
			if err := send(content.WriteAction_WRITE, buf[:n]); err != nil {
				return d, err
			}
			sum.Hash().Write(buf[:n])
			d.Size += int64(n)
		}
		if readErr == io.EOF {
			break
		}
		if readErr != nil {
			return d, readErr
		}
	}
	d.Digest = sum.Digest()
	if err := c.retain(ctx, "content", d.Digest.String()); err != nil {
		return d, err
	}
	return d, unless(codes.AlreadyExists, send(content.WriteAction_COMMIT, nil))
}

// read decodes a stored JSON document.
func (c *client) read(ctx context.Context, d oci.Descriptor, into any) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var data []byte
	stream, err := c.content.Read(ctx, &content.ReadContentRequest{Digest: d.Digest.String()})
	for err == nil {
		var m *content.ReadContentResponse
		m, err = stream.Recv()
		data = append(data, m.GetData()...)
		if len(data) > maxDocument {
			return fmt.Errorf("its document %s has more than %d bytes", d.Digest, maxDocument)
		}
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if err := json.Unmarshal(data, into); err != nil {
		return fmt.Errorf("its document %s is damaged: %w", d.Digest, err)
	}
	return nil
}

// refer makes containerd keep objects as long as a blob. The keys of refs are their kinds, such as "content.0".
func (c *client) refer(ctx context.Context, from digest.Digest, refs map[string]string) error {
	info, mask := &content.Info{Digest: from.String(), Labels: map[string]string{}}, &fieldmaskpb.FieldMask{}
	for kind, to := range refs {
		key := "containerd.io/gc.ref." + kind
		info.Labels[key], mask.Paths = to, append(mask.Paths, "labels."+key)
	}
	_, err := c.content.Update(ctx, &content.UpdateRequest{Info: info, UpdateMask: mask})
	return err
}
