package wire

import (
	"errors"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

// Reasons of errors, for programs. docs/reference/api-clients.md explains them to users.
const (
	ReasonInvalid        = "INVALID"
	ReasonNotFound       = "NOT_FOUND"
	ReasonExists         = "EXISTS"
	ReasonNotAllowed     = "NOT_ALLOWED"
	ReasonVersionChanged = "VERSION_CHANGED"
	ReasonInUse          = "IN_USE"
	ReasonNotReady       = "NOT_READY"
	ReasonNeedsForce     = "NEEDS_FORCE"
	ReasonNoQuorum       = "NO_QUORUM"
	ReasonNoAnswer       = "NO_ANSWER"
	ReasonLocked         = "LOCKED"
)

// reasonOf has the reasons of errors that only have a code.
var reasonOf = map[codes.Code]string{
	codes.InvalidArgument: ReasonInvalid, codes.NotFound: ReasonNotFound, codes.AlreadyExists: ReasonExists, codes.FailedPrecondition: ReasonNotAllowed,
}

// ErrorInfo tells programs what the message of an error tells users. Any field may be empty.
type ErrorInfo struct {
	Reason         string
	Kind, ID, Name string // the object that is missing, exists, has changed or is in the way
	Field          string // the field of a request that is wrong, or whose change would help
	Cause          model.CauseCode
	Subject        string // of the cause
}

// Status returns the error of a call with these details.
func (i ErrorInfo) Status(code codes.Code, message string) error {
	if i.Reason == "" {
		i.Reason = reasonOf[code]
	}
	info := &errdetails.ErrorInfo{Domain: errorDomain, Reason: i.Reason, Metadata: map[string]string{}}
	all := map[string]string{
		"kind": i.Kind, "id": i.ID, "name": i.Name, "field": i.Field, "cause": string(i.Cause), "subject": i.Subject,
	}
	for k, v := range all {
		if v != "" {
			info.Metadata[k] = v
		}
	}
	st := status.New(code, message)
	detailed, err := st.WithDetails(info)
	if err != nil { // text that is not valid UTF-8
		return st.Err()
	}
	return detailed.Err()
}

// ErrorInfoOf returns the details of an error of a call, or zero if it has none.
func ErrorInfoOf(err error) ErrorInfo {
	var call interface{ GRPCStatus() *status.Status }
	if !errors.As(err, &call) {
		return ErrorInfo{}
	}
	for _, d := range call.GRPCStatus().Details() {
		if info, ok := d.(*errdetails.ErrorInfo); ok && info.GetDomain() == errorDomain {
			m := info.GetMetadata()
			return ErrorInfo{Reason: info.GetReason(), Kind: m["kind"], ID: m["id"], Name: m["name"], Field: m["field"],
				Cause: model.CauseCode(m["cause"]), Subject: m["subject"]}
		}
	}
	return ErrorInfo{}
}

// Failed returns the error of a call that has failed for a cause.
func Failed(cause model.CauseCode, message string) error {
	return FailedWith(model.Cause{Code: cause}, message)
}

// FailedWith is Failed for a cause with a subject.
func FailedWith(cause model.Cause, message string) error {
	return ErrorInfo{Cause: cause.Code, Subject: cause.Subject}.Status(codes.FailedPrecondition, message)
}

// CauseOf returns the cause of an error of a call, also if an older daemon has sent it.
func CauseOf(err error) model.CauseCode {
	return ErrorInfoOf(err).Cause.Of("").OrFrom(status.Convert(err).Message()).Code
}

// Malformed returns the error for a request that does not pass validation.
func Malformed(err error) error {
	return ErrorInfo{Field: FieldOf(err)}.Status(codes.InvalidArgument, err.Error())
}

// FieldOf returns the field that a validation error names, or "".
func FieldOf(err error) string {
	if f, ok := errors.AsType[*model.FieldError](err); ok {
		return f.Field
	}
	return ""
}
