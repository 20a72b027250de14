//go:build !linux

package cptar

import "os"

// setXattr does nothing, because the attributes of a Linux container mean nothing here.
func setXattr(*os.File, string, string) error { return nil }
