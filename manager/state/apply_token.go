package state

import (
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

const (
	maxTokens = 1000
	// tokenRecordAge is the age from which the record of a token that has ended may be deleted.
	tokenRecordAge = 24 * time.Hour
)

func (c CreateToken) apply(x *tx) *Rejection {
	if _, r := x.tokenIndex(c.Token.ID); r == nil {
		return reject(AlreadyExists, "join token %s exists already", c.Token.ID)
	}
	v := x.s.cluster.v
	full := len(v.LimitedTokens) >= maxTokens
	kept := slices.DeleteFunc(slices.Clone(v.LimitedTokens), func(t model.LimitedToken) bool {
		return t.Ended(v, x.m.At) != "" && (full || x.m.At.Sub(t.Created) >= tokenRecordAge)
	})
	if len(kept) >= maxTokens {
		return reject(FailedPrecondition, "at most %d join tokens can be valid at a time: remove one first", maxTokens)
	}
	v.LimitedTokens = append(kept, c.Token)
	put(x, v)
	return nil
}

// tokenIndex returns the index of a limited join token.
func (x *tx) tokenIndex(id string) (int, *Rejection) {
	i := slices.IndexFunc(x.s.cluster.v.LimitedTokens, func(t model.LimitedToken) bool { return t.ID == id })
	if i < 0 {
		return 0, reject(NotFound, "join token %s does not exist", id)
	}
	return i, nil
}

func (c RemoveToken) apply(x *tx) *Rejection {
	i, r := x.tokenIndex(c.ID)
	if r != nil {
		return r
	}
	v := x.s.cluster.v
	v.LimitedTokens = slices.Concat(v.LimitedTokens[:i], v.LimitedTokens[i+1:])
	put(x, v)
	return nil
}

func (c UseToken) apply(x *tx) *Rejection {
	i, r := x.tokenIndex(c.ID)
	if r != nil {
		return r
	}
	v := x.s.cluster.v
	if r := CheckToken(v, v.LimitedTokens[i], x.m.At); r != nil {
		return r
	}
	if r := (CreateNode{c.Node}).apply(x); r != nil {
		return r
	}
	v.LimitedTokens = slices.Clone(v.LimitedTokens)
	v.LimitedTokens[i].Uses++
	put(x, v)
	return nil
}

// CheckToken refuses a limited join token that has ended.
func CheckToken(c model.Cluster, t model.LimitedToken, now time.Time) *Rejection {
	if why := t.Ended(c, now); why != "" {
		return reject(FailedPrecondition, "the join token is %s: get another with `swarmnet cluster join-token`", why)
	}
	return nil
}
