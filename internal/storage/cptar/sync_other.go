//go:build !linux

package cptar

import "os"

// fileSystems does nothing, because only Linux has syncfs(2).
type fileSystems struct{}

func (fileSystems) add(*os.Root) error { return nil }
func (fileSystems) sync() error        { return nil }
func (fileSystems) close()             {}
