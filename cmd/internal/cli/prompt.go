package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
)

// readSecret returns the text of a file, or for "-" of the standard input. what names it in the prompt.
func (a *app) readSecret(ctx context.Context, file, what string) (text string, err error) {
	if file == "-" {
		var b []byte
		if b, err = a.secretFromStdin(ctx, what+": ", readSmall); err == nil {
			text, err = textfile.Decode(b)
		}
	} else {
		text, err = textfile.Read(file)
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the %s: %w", strings.ToLower(what), err)
	}
	return text, nil
}

// readSmall reads r to its end, which must come within textfile.MaxSize.
func readSmall(r io.Reader) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, textfile.MaxSize+1))
	if len(b) > textfile.MaxSize {
		return nil, fmt.Errorf("it is larger than %d MiB", textfile.MaxSize>>20)
	}
	return b, err
}

// secretFromStdin reads the standard input with read. On a terminal, it asks for one line without echo instead.
func (a *app) secretFromStdin(ctx context.Context, prompt string,
	read func(io.Reader) ([]byte, error)) ([]byte, error) {
	if in, ok := a.stdin.(*os.File); ok {
		fd := int(in.Fd())
		if state, err := term.GetState(fd); err == nil {
			defer term.Restore(fd, state) //nolint:errcheck // only needed after an interrupt
			fmt.Fprint(a.stderr, prompt)
			defer fmt.Fprintln(a.stderr)
			read = func(io.Reader) ([]byte, error) { return term.ReadPassword(fd) }
		}
	}
	return a.readStdin(ctx, read)
}

// readStdin reads the standard input with read, until ctx ends.
func (a *app) readStdin(ctx context.Context, read func(io.Reader) ([]byte, error)) ([]byte, error) {
	var b []byte
	done := make(chan error, 1)
	go func() {
		var err error
		b, err = read(a.stdin)
		done <- err
	}()
	select {
	case <-ctx.Done():
		return nil, errors.New("interrupted")
	case err := <-done:
		return b, err
	}
}
