package sealed

import "io"

// File is an open file.
type File interface {
	io.WriterAt
	Sync() error
}

// Wipe overwrites a small file that has been replaced or removed. It reports no errors, because it can promise nothing:
// flash memory and copy-on-write file systems keep the former blocks anyway.
func Wipe(f File, size int64) {
	if _, err := f.WriteAt(make([]byte, size), 0); err == nil {
		_ = f.Sync()
	}
}
