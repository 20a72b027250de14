package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/internal/textfile"
)

// readSecret returns the text of a file, or for "-" of the standard input. what names it in the prompt.
func (a *app) readSecret(ctx context.Context, file, what string) (text string, err error) {
	if file == "-" {
		text, err = a.secretFromStdin(ctx, what+": ")
	} else {
		text, err = textfile.Read(file)
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the %s: %w", strings.ToLower(what), err)
	}
	return text, nil
}

// secretFromStdin reads the standard input to its end. On a terminal, it asks for one line without echo.
func (a *app) secretFromStdin(ctx context.Context, prompt string) (string, error) {
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(a.stdin, textfile.MaxSize)) }
	if in, ok := a.stdin.(*os.File); ok {
		fd := int(in.Fd())
		if state, err := term.GetState(fd); err == nil {
			defer term.Restore(fd, state) //nolint:errcheck // only needed after an interrupt
			fmt.Fprint(a.stderr, prompt)
			defer fmt.Fprintln(a.stderr)
			read = func() ([]byte, error) { return term.ReadPassword(fd) }
		}
	}
	var b []byte
	done := make(chan error, 1)
	go func() {
		var err error
		b, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return "", errors.New("interrupted")
	case err := <-done:
		if err != nil {
			return "", err
		}
		return textfile.Decode(b)
	}
}
