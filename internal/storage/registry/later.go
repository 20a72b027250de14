package registry

import "time"

// LaterError is a failure of a registry that may pass.
type LaterError struct {
	Err error
	At  time.Time // earliest time for another request; zero: the registry has named none
}

func (e *LaterError) Error() string { return e.Err.Error() }
func (e *LaterError) Unwrap() error { return e.Err }
