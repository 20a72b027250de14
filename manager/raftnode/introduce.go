package raftnode

import (
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	swarmnetv1 "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// introduce adds the new addresses of active members to an answer to a pre-vote. Members that have moved at once may
// all reach only this one, which cannot lead them if its log is behind. raft ignores the context of such an answer.
func (c *core) introduce(answer *pb.Message) (err error) {
	if answer.GetType() != pb.MsgPreVoteResp {
		return nil
	}
	var moved swarmnetv1.RaftMembers
	for _, m := range c.members.sorted() {
		p, known := c.peer(m.ID)
		if known && p.Addr != m.Addr && c.active(m.ID) {
			moved.Members = append(moved.Members, &swarmnetv1.RaftMember{RaftId: p.ID, NodeId: p.NodeID, Addr: p.Addr})
		}
	}
	if len(moved.Members) > 0 {
		answer.Context, err = proto.Marshal(&moved)
	}
	return err
}

// takeIntroductions records the addresses from introduce, for the members that this one does not hear.
func (c *core) takeIntroductions(answer *pb.Message) error {
	if answer.GetType() != pb.MsgPreVoteResp {
		return nil
	}
	var moved swarmnetv1.RaftMembers
	if err := proto.Unmarshal(answer.GetContext(), &moved); err != nil {
		return fmt.Errorf("%w: the addresses of members: %w", errMessage, err)
	}
	for _, m := range moved.GetMembers() {
		if !c.active(m.GetRaftId()) {
			c.foundAt(m.GetNodeId(), m.GetAddr())
		}
	}
	return nil
}
