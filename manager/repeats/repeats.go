// Package repeats lets a request change the state at most once, however often and to whichever managers it is sent.
//
// The state applies a log entry only once, and remembers its results by the entry's id. So the entry of a request with
// a request id gets an id that every manager derives from that request. Nothing new is stored for that.
//
// A handler may try again after the state has rejected its entry. A request therefore has a sequence of entry ids, and
// takes the next one only if the entry before it was rejected. So at most one of them succeeds.
package repeats

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/state"
)

// attempt is one call with a request id.
type attempt struct {
	key      [sha256.Size]byte // the same for all attempts of a request
	proposed atomic.Bool       // the state has accepted an entry that this attempt has proposed
}

type attemptKey struct{}

// Begin returns the context for the handler of a call. Calls are attempts of one request if all arguments are equal,
// so a program that uses an id for two different calls still makes two changes.
func Begin(ctx context.Context, id, actor, method string, req proto.Message) context.Context {
	encoded, _ := proto.MarshalOptions{Deterministic: true}.Marshal(req) // it was just decoded
	a := &attempt{key: sha256.Sum256(fmt.Appendf(nil, "%q %q %q %s", id, actor, method, encoded))}
	return context.WithValue(ctx, attemptKey{}, a)
}

// Preparing returns the context for a write that only prepares the last one of its request. Every attempt makes it, so
// the handler must compute it from the current state.
func Preparing(ctx context.Context) context.Context {
	return context.WithValue(ctx, attemptKey{}, (*attempt)(nil))
}

// pending returns the attempt of a call, or nil if it has no request id, or has made its change.
func pending(ctx context.Context) *attempt {
	a, _ := ctx.Value(attemptKey{}).(*attempt)
	if a == nil || a.proposed.Load() {
		return nil
	}
	return a
}

// nextEntry returns the first entry id of the request that the state has not rejected, and its results if it has any.
func (a *attempt) nextEntry(v *state.State) (id [16]byte, results []state.Result) {
	for n := uint32(0); ; n++ {
		sum := sha256.Sum256(binary.BigEndian.AppendUint32(a.key[:], n))
		id = [16]byte(sum[:])
		results = v.ResultsOf(id)
		if len(results) == 0 || results[0].Err == nil {
			return id, results
		}
	}
}

// Propose returns the results of the request's entry. Unless an earlier attempt has stored that, it calls propose with
// the entry's id. For a call without a request id, that id is nil.
func Propose(ctx context.Context, v *state.State, propose func(id *[16]byte) ([]state.Result, error),
) ([]state.Result, error) {
	a := pending(ctx)
	if a == nil {
		return propose(nil)
	}
	id, results := a.nextEntry(v)
	if results != nil {
		return results, nil
	}
	results, err := propose(&id)
	a.proposed.Store(len(results) > 0 && results[0].Err == nil)
	return results, err
}

// Stored returns the result of the first command, if an earlier attempt of the call has made its change.
func Stored(ctx context.Context, v *state.State) (state.Result, bool) {
	a := pending(ctx)
	if a == nil {
		return state.Result{}, false
	}
	_, results := a.nextEntry(v)
	if results == nil {
		return state.Result{}, false
	}
	return results[0], true
}

// Seed returns a value from which a handler derives what it would otherwise draw at random. It is the same for all
// attempts of a request. The client can compute it, so it is no secret.
func Seed(ctx context.Context) string {
	a := pending(ctx)
	if a == nil {
		return rand.Text()
	}
	return string(a.key[:])
}
