package wire

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/swarmnet/swarmnet/model"
)

const (
	// requestID is the metadata key with which a client names a request. The managers then make its change at most once,
	// however often it is sent.
	requestID = "swarmnet-request-id"
	// recognisesRepeats is the header with which a manager's health check promises that. Managers of release 4dc74a2e
	// lack it, and recognise only repeated creations.
	recognisesRepeats = "swarmnet-recognises-repeats"
)

// WithRequestID returns the context of a call with a request id, unless it has one.
func WithRequestID(ctx context.Context) context.Context {
	if out, _ := metadata.FromOutgoingContext(ctx); len(out.Get(requestID)) > 0 {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, requestID, model.NewID())
}

// RequestID returns the request id of an incoming call, or "".
func RequestID(ctx context.Context) string {
	if v := metadata.ValueFromIncomingContext(ctx, requestID); len(v) > 0 {
		return v[0]
	}
	return ""
}

// MarkRecognisesRepeats sets the header of a health check's answer.
func MarkRecognisesRepeats(ctx context.Context) error {
	return grpc.SetHeader(ctx, metadata.Pairs(recognisesRepeats, "yes"))
}

// RecognisesRepeats reports whether the answer to a health check is from a manager that recognises all repeated writes.
func RecognisesRepeats(header metadata.MD) bool { return len(header.Get(recognisesRepeats)) > 0 }

// NewID returns the id for an object that a call creates. It depends on the request id, if the call has one. The name is
// part of it, so that a program that uses a request id twice still makes two objects.
func NewID(ctx context.Context, kind, name string) string {
	if id := RequestID(ctx); id != "" {
		return model.DeriveID("request", id, kind, name)
	}
	return model.NewID()
}
