package dockerapi

import (
	"errors"
	"fmt"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// failure is an error with its HTTP status.
type failure struct {
	status  int
	message string
}

func (f failure) Error() string { return f.message }

func fail(status int, format string, args ...any) error {
	return failure{status, fmt.Sprintf(format, args...)}
}

func invalid(format string, args ...any) error { return fail(http.StatusBadRequest, format, args...) }

// lacking returns the error for something that only Docker has.
func lacking(format string, args ...any) error {
	return fail(http.StatusNotImplemented, format, args...)
}

// describe returns the status and the message for an error.
func describe(err error) (int, string) {
	if f, ok := errors.AsType[failure](err); ok {
		return f.status, err.Error()
	}
	if note, ok := errors.AsType[*dockerspec.Note](err); ok {
		return http.StatusBadRequest, note.Field + ": " + note.Text
	}
	if _, ok := errors.AsType[*model.FieldError](err); ok {
		return http.StatusBadRequest, err.Error()
	}
	if _, ok := errors.AsType[*filter.Error](err); ok {
		return http.StatusBadRequest, err.Error()
	}
	message := ops.Message(err)
	switch reason := wire.ErrorInfoOf(err).Reason; {
	case reason == wire.ReasonVersionChanged: // Ansible looks for these words
		return http.StatusInternalServerError, "update out of sequence: " + message
	case reason == wire.ReasonLocked, reason == wire.ReasonNoQuorum:
		return http.StatusServiceUnavailable, message
	}
	switch status.Code(err) {
	case codes.InvalidArgument, codes.FailedPrecondition, codes.OutOfRange, codes.ResourceExhausted:
		return http.StatusBadRequest, message
	case codes.NotFound:
		return http.StatusNotFound, message
	case codes.AlreadyExists:
		return http.StatusConflict, message
	case codes.Unauthenticated:
		return http.StatusUnauthorized, message
	case codes.PermissionDenied:
		return http.StatusForbidden, message
	case codes.Unavailable:
		return http.StatusServiceUnavailable, message
	}
	return http.StatusInternalServerError, message
}
