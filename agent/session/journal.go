package session

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/util/atomicfile"
	"github.com/swarmnet/swarmnet/internal/util/sealed"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// The saved set lags behind the kernel, because a large set takes time and a disk may stall. A daemon that started from
// it would remove backends and reset their connections. So each change is written to a journal before the node sees it.
// Only a kernel that still runs needs the journal: it is never synced, and a reboot may remove it.

// mostDeltas is the size in octets from which a complete set replaces the deltas. They grow so far if saves fail.
const mostDeltas = 8 << 20

// journal is a file of records. Each has its length in four octets, and a sealed swarmnet.v1.ManagerMessage without the
// contents of secrets. If path is empty, it does nothing. It is not safe for concurrent use.
type journal struct {
	path string
	key  sealed.Key

	records [][]byte
	added   int  // the number of all records so far, including those that are gone
	deltas  int  // octets since the last complete set, here or in the saved file
	stale   bool // the file must be written anew
}

// add writes the message that has led from the set of the last call to set. If m is nil, it writes all of set.
func (j *journal) add(set model.AssignmentSet, m *pb.ManagerMessage) error {
	if j.path == "" {
		return nil
	}
	if m == nil || j.deltas > mostDeltas {
		m = &pb.ManagerMessage{Message: &pb.ManagerMessage_Complete{Complete: wire.AssignmentSetToProto(set)}}
	}
	withoutContents(m.GetComplete())
	withoutContents(m.GetDelta().GetSet())
	body, err := proto.Marshal(m)
	if err != nil {
		return err
	}
	record := j.key.Seal(make([]byte, 4), body)
	binary.BigEndian.PutUint32(record, uint32(len(record)-4))
	j.added, j.deltas = j.added+1, j.deltas+len(record)
	if m.GetComplete() != nil {
		j.records, j.deltas, j.stale = nil, 0, true
	}
	j.records = append(j.records, record)
	if !j.stale && appendTo(j.path, record) == nil {
		return nil
	}
	return j.write()
}

func appendTo(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Close())
}

// forget removes the records up to a value of added, because their set has been saved.
func (j *journal) forget(added int) error {
	if j.path == "" {
		return nil
	}
	j.records, j.deltas = slices.Delete(j.records, 0, max(0, len(j.records)-(j.added-added))), 0
	return j.write()
}

// write replaces the file. If that fails, it leaves none.
func (j *journal) write() (err error) {
	if len(j.records) > 0 {
		err = atomicfile.Write(j.path, bytes.Join(j.records, nil), 0o600, atomicfile.NoSync)
	}
	if err != nil || len(j.records) == 0 {
		err = errors.Join(err, os.RemoveAll(j.path))
	}
	j.stale = err != nil
	return err
}

// replay advances f by the records in the file. It skips those that the saved set has passed, and ends at one that a
// crash has cut short or that has another key. The file stays until the next record, which must be a complete set.
func (j *journal) replay(f *Fold) error {
	b, err := os.ReadFile(j.path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for len(b) >= 4 && uint64(binary.BigEndian.Uint32(b)) <= uint64(len(b)-4) {
		end := 4 + int(binary.BigEndian.Uint32(b))
		body, err := j.key.Open(b[4:end])
		var m pb.ManagerMessage
		b = b[end:]
		if err != nil || proto.Unmarshal(body, &m) != nil {
			break
		}
		next := *f
		fits, err := next.take(&m)
		if fits && err == nil && (!f.have || next.set.Cluster.ID == f.set.Cluster.ID && !Older(next.set, f.set)) {
			*f = next
		}
	}
	return nil
}
