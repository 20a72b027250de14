// Package blame tells whether a node is at fault for a failed start.
package blame

import (
	"errors"
	"syscall"

	"github.com/swarmnet/swarmnet/model"
)

// Cause is like model.CauseOf, but also recognizes a full disk and a lack of file descriptors. The error of a file
// system that a task's spec has chosen must therefore have a cause of its own, or hide its number.
func Cause(err error) model.Cause {
	cause := model.CauseOf(err)
	switch {
	case cause.Code != "":
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		cause.Code = model.CauseNoSpace
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
		cause.Code = model.CauseNoFiles
	}
	return cause
}

// Runtime gives an error the cause CauseRuntime, unless it is nil or has another.
func Runtime(err error) error { return withDefault(model.CauseRuntime, err) }

// Network is like Runtime, with CauseNetwork.
func Network(err error) error { return withDefault(model.CauseNetwork, err) }

func withDefault(code model.CauseCode, err error) error {
	if err == nil {
		return nil
	}
	cause := Cause(err)
	if cause.Code == "" {
		cause.Code = code
	}
	return cause.Errorf("%w", err)
}

// RuntimeIn is Runtime for a program that needs space in dir, even to tell why it has failed.
func RuntimeIn(dir string, err error) error { return Runtime(IfFull(dir, err)) }

// IfFull gives an error without a cause the cause CauseNoSpace, if dir is full.
func IfFull(dir string, err error) error {
	const few = 8 // blocks or inodes, which the program may have freed since
	var st syscall.Statfs_t
	_ = syscall.Statfs(dir, &st) // zeros mean that there is no limit
	full := st.Blocks > 0 && st.Bavail < few || st.Files > 0 && st.Ffree < few
	if full && Cause(err).Code == "" {
		return model.CauseNoSpace.Errorf("%w: %w", err, syscall.ENOSPC)
	}
	return err
}

// Unexplained reports whether the cause of a failure leaves open who is at fault.
func Unexplained(c model.Cause) bool { return c.Code == "" || c == model.CauseImage.Of("") }
