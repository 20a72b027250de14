//go:build !linux

package dockerapi

// unreadBytes returns 0. On these systems the only client is Compose, which needs no wait.
func unreadBytes(uintptr) int { return 0 }
