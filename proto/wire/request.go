package wire

import (
	"context"

	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/model"
)

// requestID is the metadata key with which a client names a request. If a create request with a name is sent again, it
// returns the object that the first one has made.
const requestID = "swarmnet-request-id"

// WithRequestID returns the context of a call with a request id, unless it has one.
func WithRequestID(ctx context.Context) context.Context {
	if out, _ := metadata.FromOutgoingContext(ctx); len(out.Get(requestID)) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, requestID, model.NewID())
}

// NewID returns the id for an object that a call creates. It depends on the request id, if the call has one. The name is
// part of it, so that a program that uses a request id twice still makes two objects.
func NewID(ctx context.Context, kind, name string) string {
	if v := metadata.ValueFromIncomingContext(ctx, requestID); len(v) > 0 {
		return model.DeriveID("request", v[0], kind, name)
	}
	return model.NewID()
}
