package transport

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/raftnode"
	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Server receives messages from the other members.
type Server struct {
	swarmnetv1.UnimplementedRaftServer
	clusterID string
	self      uint64
	receiver  raftnode.Receiver
	caller    func(context.Context) (nodeID string, expired bool)
	epoch     func(uint64) error
}

// NewServer returns a server for one member. caller returns the id of the node that makes a call, and whether its
// certificate has expired. epoch checks the sender's cluster epoch. It returns nil to accept the sender, or the error
// to send back.
func NewServer(
	clusterID string, self uint64, r raftnode.Receiver, caller func(context.Context) (nodeID string, expired bool), epoch func(uint64) error,
) *Server {
	return &Server{clusterID: clusterID, self: self, receiver: r, caller: caller, epoch: epoch}
}

// Messages passes incoming messages to the node.
func (s *Server) Messages(stream swarmnetv1.Raft_MessagesServer) error {
	from := uint64(0)
	var caller raftnode.Caller
	for {
		batch, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if from == 0 {
			from = batch.GetFrom()
			if caller, err = s.accept(stream.Context(), batch.GetClusterId(), from, batch.GetTo(), batch.GetFromAddr(), batch.GetEpoch()); err != nil {
				return err
			}
		} else if err := s.receiver.Admit(caller); err != nil { // it may have been removed since
			return refuse(err)
		}
		for _, b := range batch.GetMessages() {
			m, err := decode(b, from)
			if err != nil {
				return err
			}
			if err := s.receiver.Step(m); err != nil {
				return refuse(err)
			}
		}
		if batch.GetNoAnswer() {
			continue
		}
		if err := stream.Send(&swarmnetv1.RaftMessagesResponse{}); err != nil {
			return err
		}
	}
}

// accept checks the sender and the receiver of a new stream.
func (s *Server) accept(ctx context.Context, cluster string, from, to uint64, addr string, epoch uint64) (raftnode.Caller, error) {
	caller := raftnode.Caller{ID: from}
	caller.NodeID, caller.Expired = s.caller(ctx)
	switch {
	case cluster != s.clusterID:
		return caller, status.Errorf(codes.FailedPrecondition, "this manager belongs to another cluster")
	}
	if err := s.epoch(epoch); err != nil {
		return caller, err
	}
	switch {
	case to != s.self || from == 0 || from == s.self:
		return caller, status.Errorf(codes.FailedPrecondition, "this manager is member %x, not %x: the address is another's now", s.self, to)
	}
	if err := s.receiver.Admit(caller); err != nil {
		return caller, refuse(err)
	}
	s.receiver.Learn(raftnode.Peer{ID: from, NodeID: caller.NodeID, Addr: addr})
	return caller, nil
}

// decode decodes a raft message. A member may only send messages in its own name, except for a request to transfer the
// leadership.
func decode(b []byte, from uint64) (*pb.Message, error) {
	m := &pb.Message{}
	if err := proto.Unmarshal(b, m); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "a message of raft: %v", err)
	}
	if m.GetFrom() != from && m.GetType() != pb.MsgTransferLeader {
		return nil, status.Errorf(codes.PermissionDenied, "member %x sent a message of member %x", from, m.GetFrom())
	}
	return m, nil
}

func refuse(err error) error {
	switch {
	case errors.Is(err, raftnode.ErrStopped):
		return status.Error(codes.Unavailable, err.Error())
	case errors.Is(err, raftnode.ErrMemberRemoved):
		return removedError(err)
	case errors.Is(err, raftnode.ErrNotMember):
		return status.Error(codes.PermissionDenied, err.Error())
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

// Snapshot passes an incoming snapshot to the node.
func (s *Server) Snapshot(stream swarmnetv1.Raft_SnapshotServer) error {
	first, err := stream.Recv()
	if err != nil {
		return err
	}
	h := first.GetHead()
	if _, err := s.accept(stream.Context(), h.GetClusterId(), h.GetFrom(), h.GetTo(), h.GetFromAddr(), h.GetEpoch()); err != nil {
		return err
	}
	m, err := decode(h.GetMessage(), h.GetFrom())
	if err != nil {
		return err
	}
	image := &imageReader{stream: stream, digest: sha256.New()}
	if err := s.receiver.ReceiveSnapshot(stream.Context(), m, image); err != nil {
		return refuse(err)
	}
	return stream.SendAndClose(&swarmnetv1.RaftSnapshotResponse{})
}

// imageReader reads the image from a stream of chunks. It returns io.EOF only if the digest is correct.
type imageReader struct {
	stream swarmnetv1.Raft_SnapshotServer
	digest hash.Hash
	rest   []byte
	ended  bool
}

func (r *imageReader) Read(b []byte) (int, error) {
	for len(r.rest) == 0 {
		if r.ended {
			return 0, io.EOF
		}
		c, err := r.stream.Recv()
		if errors.Is(err, io.EOF) {
			return 0, io.ErrUnexpectedEOF
		}
		if err != nil {
			return 0, err
		}
		r.rest = c.GetData()
		if len(r.rest) > 0 {
			r.digest.Write(r.rest)
			continue
		}
		if !bytes.Equal(c.GetDigest(), r.digest.Sum(nil)) {
			return 0, fmt.Errorf("the image was changed on its way: %w", io.ErrUnexpectedEOF)
		}
		r.ended = true
	}
	n := copy(b, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}
