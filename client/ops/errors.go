package ops

import (
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Message returns the text of an error. For a gRPC status this is only its message.
func Message(err error) string {
	var grpcErr interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &grpcErr) {
		return err.Error()
	}
	s := grpcErr.GRPCStatus()
	switch s.Code() {
	case codes.Unimplemented:
		return "the daemon does not know this request (" + s.Message() + "): " +
			"does it run the same version? see `swarmnet version`"
	case codes.Canceled:
		return "interrupted"
	case codes.DeadlineExceeded:
		return "no answer in time: " + s.Message()
	}
	return s.Message()
}

// IsNotFound reports whether the daemon answered that an object does not exist.
func IsNotFound(err error) bool {
	var grpcErr interface{ GRPCStatus() *status.Status }
	return errors.As(err, &grpcErr) && grpcErr.GRPCStatus().Code() == codes.NotFound
}
