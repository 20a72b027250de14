package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/opencontainers/go-digest"
	oci "github.com/opencontainers/image-spec/specs-go/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/agent/executor/containerd"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/diskspace"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// answerImages handles the node RPC with which a manager asks for this node's copies of some images.
func (d *daemon) answerImages(ctx context.Context, q *pb.ImagesQuestion) (*pb.ImageCopies, error) {
	refs, err := ordered.Convert(q.GetImages(), model.ParseImage)
	if err != nil {
		return nil, err
	}
	all, err := d.containers.Copies(ctx, refs)
	out := &pb.ImageCopies{}
	for i, copies := range all {
		for _, c := range copies {
			m := &pb.ImageCopy{
				Image: q.GetImages()[i], Digest: c.Root.Digest.String(), MediaType: c.Root.MediaType,
				RootSize: c.Root.Size, Size: c.Size, Platforms: c.Platforms, LoadedHere: c.LoadedHere,
				Volumes: &pb.VolumeNames{Names: c.Volumes},
			}
			if !c.Loaded.IsZero() {
				m.Loaded = timestamppb.New(c.Loaded)
			}
			out.Copies = append(out.Copies, m)
		}
	}
	return out, err
}

func (s transferServer) ReadBlob(req *pb.BlobRequest, stream pb.Transfer_ReadBlobServer) error {
	ref, err := model.ParseImage(req.GetImage())
	if err != nil {
		return badRequest(err)
	}
	send := chunks.Writer(func(data []byte) error { return stream.Send(&pb.Chunk{Data: data}) })
	return engineErrorToStatus(s.d.containers.ReadBlob(stream.Context(), ref, req.GetDigest(), req.GetOffset(), send))
}

// imagePeers implements containerd.Engine.Peers: it returns the copies of an image on other nodes. If no manager
// answers, it returns none.
func (d *daemon) imagePeers(ctx context.Context, ref model.ImageRef) (copies []containerd.Copy) {
	ctx, cancel := context.WithTimeout(ctx, imageRPCTimeout)
	defer cancel()
	m := d.currentMember()
	if m == nil {
		return nil
	}
	conn, addr, err := m.dialImageManager(ctx)
	if err != nil {
		return nil
	}
	defer conn.Close()
	found, _ := pb.NewRelayClient(conn).FindImage(ctx, &pb.ObjectRef{Ref: ref.String()})
	for _, c := range found.GetCopies() {
		copies = append(copies, m.peerCopy(addr, c))
	}
	if len(copies) > 0 { // the image that is about to arrive may supersede another
		wake.Up(d.imageSweepWake)
	}
	return copies
}

// imageManagerKey is the context key for the address of the manager that has called PrepareImage. Only that manager
// knows why the node needs the image, and lets it fetch the image from other nodes.
type imageManagerKey struct{}

// dialImageManager connects to the manager that relays images from other nodes. That is the one in ctx, or else the
// manager of the agent's session.
func (m *member) dialImageManager(ctx context.Context) (conn *grpc.ClientConn, addr string, err error) {
	addr, _ = ctx.Value(imageManagerKey{}).(string)
	if addr == "" {
		return m.dialSessionManager(ctx)
	}
	conn, err = m.dial(ctx, addr)
	return conn, addr, err
}

// dialSessionManager connects to the manager with which the agent has its session.
func (m *member) dialSessionManager(ctx context.Context) (conn *grpc.ClientConn, addr string, err error) {
	a, err := m.d.awaitAgent(ctx)
	if err != nil {
		return nil, "", err
	}
	addr = a.Status().Manager
	if addr == "" {
		return nil, "", errors.New("no manager answers")
	}
	conn, err = m.dial(ctx, addr)
	return conn, addr, err
}

// peerCopy returns another node's copy of an image. Its blobs are fetched through the manager at addr, each on a
// connection of its own.
func (m *member) peerCopy(addr string, c *pb.ImageCopy) (out containerd.Copy) {
	out.Root = oci.Descriptor{MediaType: c.GetMediaType(), Digest: digest.Digest(c.GetDigest()), Size: c.GetRootSize()}
	if c.GetLoaded() != nil {
		out.Loaded = c.GetLoaded().AsTime()
	}
	out.OfManager = c.GetManager() && c.GetLoadedHere() // a user has loaded it into a manager
	wrapErr := func(err error) error {
		if err == nil || errors.Is(err, io.EOF) {
			return err
		}
		return &registry.LaterError{Err: fmt.Errorf("from node %s: %s", c.GetNodeName(), status.Convert(err).Message())}
	}
	out.Open = func(ctx context.Context, d oci.Descriptor, offset int64) (io.ReadCloser, error) {
		conn, err := m.dial(ctx, addr)
		if err != nil {
			return nil, wrapErr(err)
		}
		req := &pb.BlobRequest{Node: c.GetNode(), Image: c.GetImage(), Digest: d.Digest.String(), Offset: offset}
		stream, err := pb.NewRelayClient(conn).FetchBlob(ctx, req)
		if err != nil {
			conn.Close()
			return nil, wrapErr(err)
		}
		return struct {
			io.Reader
			io.Closer
		}{chunks.Reader(func() (*pb.Chunk, error) {
			part, err := stream.Recv()
			return part, wrapErr(err)
		}), conn}, nil
	}
	return out
}

const (
	// spareCopyFreeSpace is the space that must stay free on the data directory's disk, for a manager's log.
	spareCopyFreeSpace = 2 << 30
	// unpackedFactor is roughly the space that an unpacked image takes, as a multiple of the size of its layers.
	unpackedFactor   = 4
	spareCopyTimeout = time.Hour
)

// fetchSpareImage handles the node RPC with which a manager asks this node to keep a spare copy of an image. It fetches
// the copy in the background. The copies are fetched one at a time.
func (m *member) fetchSpareImage(q *pb.KeepImageQuestion) error {
	checkDiskSpace := func() error {
		disk, err := diskspace.Within(diskTimeout, m.d.cfg.DataDir)
		if err == nil && disk.Free < spareCopyFreeSpace+unpackedFactor*q.GetSource().GetSize() {
			err = errors.New("its disk has too little room")
		}
		return err
	}
	ref, err := model.ParseImage(q.GetSource().GetImage())
	if err = errors.Join(err, checkDiskSpace()); err != nil {
		return err
	}
	if _, queued := m.queuedSpareImages.LoadOrStore(ref, true); queued {
		return nil
	}
	go func() {
		defer m.queuedSpareImages.Delete(ref)
		m.spareFetchLock.Lock()
		defer m.spareFetchLock.Unlock()
		ctx, cancel := context.WithTimeout(context.Background(), spareCopyTimeout)
		defer cancel()
		err := checkDiskSpace()
		if err == nil {
			err = m.d.containers.CopyFrom(ctx, ref, m.peerCopy(q.GetManager(), q.GetSource()))
		}
		if err != nil {
			m.log.Info("cannot fetch a spare copy of an image", "image", ref.String(), "err", err)
		}
		wake.Up(m.d.imageSweepWake)
	}()
	return nil
}
