package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/internal/textfile"
)

// readToken returns the join token from the values of --token and --token-file.
func (a *app) readToken(ctx context.Context, token, file string) (_ string, err error) {
	switch {
	case token != "" && file != "":
		return "", usagef("--token and --token-file exclude each other: give one of them")
	case token != "":
		return token, nil
	case file == "":
		return "", usagef("--token-file or --token is missing: " +
			"`swarmnet cluster join-token worker` on a manager shows the token")
	case file == "-":
		token, err = a.tokenFromStdin(ctx)
	default:
		token, err = textfile.Read(file)
	}
	if err != nil {
		return "", fmt.Errorf("cannot read the join token: %w", err)
	}
	words := strings.Fields(token)
	if len(words) != 1 {
		return "", usagef("--token-file %s has %s: the output of `swarmnet cluster join-token -q worker` is wanted",
			file, plural(len(words), "word"))
	}
	return words[0], nil
}

// tokenFromStdin reads the standard input to its end. On a terminal, it asks for one line without echo.
func (a *app) tokenFromStdin(ctx context.Context) (string, error) {
	read := func() ([]byte, error) { return io.ReadAll(io.LimitReader(a.stdin, textfile.MaxSize)) }
	if in, ok := a.stdin.(*os.File); ok {
		fd := int(in.Fd())
		if state, err := term.GetState(fd); err == nil {
			defer term.Restore(fd, state) //nolint:errcheck // only needed after an interrupt
			fmt.Fprint(a.stderr, "Join token: ")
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
		return "", ctx.Err()
	case err := <-done:
		if err != nil {
			return "", err
		}
		return textfile.Decode(b)
	}
}
