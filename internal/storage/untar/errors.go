package untar

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// About names an entry in an error, in place of the temporary or partial path that a system call has used.
func About(name string, err error) error {
	switch err.(type) {
	case nil:
		return nil
	case *fs.PathError, *os.LinkError:
		err = errors.Unwrap(err)
	}
	return fmt.Errorf("%.200q: %w", name, err)
}
