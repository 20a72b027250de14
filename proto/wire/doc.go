// Package wire converts between the types of package model and their protobuf messages (proto/swarmnet/v1).
//
// ToProto functions never fail. FromProto functions return an error with the name of the field if the Go type cannot
// hold a value. Examples are an address of a wrong length, a number out of range and an unknown enumeration value. They
// do not check whether the values make sense; the Validate methods do that. A missing message or enumeration value
// becomes the zero value; manager/controlapi fills in the defaults of requests. Empty slices and maps become nil. Times
// are in UTC.
package wire
