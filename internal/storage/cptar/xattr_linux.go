package cptar

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func setXattr(f *os.File, name, value string) error {
	if err := unix.Fsetxattr(int(f.Fd()), name, []byte(value), 0); err != nil {
		return fmt.Errorf("attribute %.100q: %w", name, err)
	}
	return nil
}
