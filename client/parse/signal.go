package parse

import (
	"fmt"

	"github.com/swarmnet/swarmnet/internal/linux/signals"
)

// Signal returns the full name of a signal: SIGTERM for SIGTERM, TERM and 15. An empty string stays empty.
func Signal(flag, s string) (string, error) {
	if s == "" {
		return "", nil
	}
	sig, err := signals.Parse(s)
	if err != nil {
		return "", fmt.Errorf("--%s %w", flag, err)
	}
	return signals.Name(sig), nil
}

// Tail parses --tail: a number of lines, or all, which gives 0.
func Tail(s string) (uint32, error) {
	if s == "" || s == "all" {
		return 0, nil
	}
	n, err := number(s)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("--tail %q: expected a positive number of lines, or all", s)
	}
	return n, nil
}
