package project

import (
	"errors"
	"os/exec"
)

// runWithSignals is never reached, because Find refuses Windows.
func runWithSignals(*exec.Cmd) error { return errors.ErrUnsupported }
