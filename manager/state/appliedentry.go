package state

import (
	"bytes"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// maxAppliedEntries is the number of entries for which the results are kept. An entry that is proposed again is only
// recognized if fewer entries than this came in between.
const maxAppliedEntries = 16384

// appliedEntry is an applied log entry.
type appliedEntry struct {
	sequence    uint64
	results     encodedResults
	wordingHash uint64 // the part of its digest that is due to the messages of rejections: see ComparedHash
}

// encodedResults is an encoded pb.CommandResults. A successful command takes one byte.
type encodedResults []byte

// recordResults stores the results of an entry, and drops the oldest results if there are more than maxAppliedEntries.
func (x *tx) recordResults(id [16]byte, r encodedResults) {
	x.s.lastSeq++
	x.addAppliedEntry(string(id[:]), appliedEntry{sequence: x.s.lastSeq, results: r})
	for x.s.applied.len() > maxAppliedEntries {
		for k, old := range x.s.appliedOrder.all() {
			e, _ := x.s.applied.get(old)
			x.s.hash -= e.digest(old)
			x.s.wordingHash -= e.wordingHash
			x.s.applied.delete(old)
			x.s.appliedOrder.delete(k)
			break
		}
	}
}

// addAppliedEntry stores an entry, and adds its digest to the state's hash.
func (x *tx) addAppliedEntry(id string, e appliedEntry) {
	sum := e.digest(id)
	if codesOnly := e.results.withoutMessages(); codesOnly != nil {
		e.wordingHash = sum - appliedEntry{sequence: e.sequence, results: codesOnly}.digest(id)
	}
	x.s.applied.set(id, &e)
	x.s.appliedOrder.set(be64(e.sequence), id)
	x.s.hash += sum
	x.s.wordingHash += e.wordingHash
}

// withoutMessages returns the results with only the codes of their refusals, or nil if there is no refusal.
func (r encodedResults) withoutMessages() encodedResults {
	var m pb.CommandResults
	refused := func(e *pb.CommandResult) bool { return e.GetCode() != 0 }
	if proto.Unmarshal(r, &m) != nil || !slices.ContainsFunc(m.GetExceptions(), refused) {
		return nil
	}
	for _, e := range m.GetExceptions() {
		e.Message = ""
	}
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(&m) // it was just decoded
	return b
}

func (e appliedEntry) digest(id string) uint64 {
	return digest("entry", id, be64(e.sequence), string(e.results))
}

// encodeResults encodes the results of an entry. Raised has a byte for each command, which is 1 if it has raised the
// revision. Only results with more to say get an element of Exceptions.
func encodeResults(revisionBefore uint64, rs []Result) encodedResults {
	m := &pb.CommandResults{Base: revisionBefore, Raised: make([]byte, len(rs))}
	for i, r := range rs {
		if r.Changed {
			m.Raised[i] = 1
		}
		if r.Err == nil && r.ID == "" && r.RaftID == 0 && r.Epoch == 0 {
			continue
		}
		e := &pb.CommandResult{Index: uint32(i), RaftId: r.RaftID, Epoch: r.Epoch, Id: r.ID}
		if r.Err != nil {
			e.Code, e.Message = uint32(r.Err.Code), string(bytes.ToValidUTF8([]byte(r.Err.Message), []byte("?")))
		}
		m.Exceptions = append(m.Exceptions, e)
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil // all text in it is valid UTF-8, so nothing else can fail
	}
	return b
}

func (r encodedResults) decode() ([]Result, error) {
	var m pb.CommandResults
	if err := proto.Unmarshal(r, &m); err != nil {
		return nil, fmt.Errorf("results of an entry: %w", err)
	}
	out := make([]Result, len(m.GetRaised()))
	rev := m.GetBase()
	for i, raised := range m.GetRaised() {
		rev += uint64(raised)
		out[i] = Result{Revision: rev, Changed: raised != 0}
	}
	for _, e := range m.GetExceptions() {
		if int(e.GetIndex()) >= len(out) {
			return nil, fmt.Errorf("results of an entry name command %d of %d", e.GetIndex(), len(out))
		}
		r := &out[e.GetIndex()]
		r.ID, r.RaftID, r.Epoch = e.GetId(), e.GetRaftId(), e.GetEpoch()
		if e.GetCode() != 0 {
			r.Err = &Rejection{Code: Code(e.GetCode()), Message: e.GetMessage()}
		}
	}
	return out, nil
}

// ResultsOf returns the results of a log entry, or nil if the state does not remember it.
func (s *State) ResultsOf(entryID [16]byte) []Result {
	e, ok := s.applied.get(string(entryID[:]))
	if !ok {
		return nil
	}
	results, _ := e.results.decode() // Apply reports the error if the entry is proposed again
	return results
}
