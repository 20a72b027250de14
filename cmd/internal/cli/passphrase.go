package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/swarmnet/swarmnet/internal/util/textfile"
)

// checkPassphraseFile refuses --passphrase-file with an empty value, as from a variable that is not set.
func checkPassphraseFile(cmd *cobra.Command, file string) error {
	if file == "" && cmd.Flags().Changed("passphrase-file") {
		return usagef("--passphrase-file is empty: name a file, or - for standard input")
	}
	return nil
}

// passphrases reads a passphrase, and returns its forms. The first one seals new backups: the decoded text without
// surrounding white space, if it is text. The last one has the bytes with which older versions sealed.
func (a *app) passphrases(ctx context.Context, file string, isNew bool) ([]string, error) {
	b, err := a.readPassphrase(ctx, file, isNew)
	if err != nil {
		return nil, fmt.Errorf("cannot read the passphrase: %w", err)
	}
	forms := []string{strings.TrimRight(string(b), "\r\n")}
	if text, err := textfile.Decode(b); err == nil {
		forms = slices.Compact([]string{strings.TrimSpace(text), forms[0]})
	}
	if !isNew && forms[0] == "" {
		forms = forms[1:] // older versions took spaces or a byte-order mark for a passphrase
	}
	if len(forms) == 0 || forms[0] == "" {
		return nil, usagef("the passphrase is empty: give it with --passphrase-file, or on standard input")
	}
	return forms, nil
}

// readPassphrase reads a file, or for "-" the standard input. Without a file, it reads one line of that. On a terminal,
// it asks twice for a new passphrase.
func (a *app) readPassphrase(ctx context.Context, file string, isNew bool) ([]byte, error) {
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		return readSmall(f)
	}
	in, isFile := a.stdin.(*os.File)
	terminal := isFile && term.IsTerminal(int(in.Fd()))
	read := readSmall
	if file == "" {
		read = readFirstLine
	}
	prompt := "Passphrase of the backup, or the unlock key at its time: "
	if isNew {
		prompt = "Passphrase of the backup: "
	}
	b, err := a.secretFromStdin(ctx, prompt, read)
	if err != nil || !terminal || !isNew {
		return b, err
	}
	again, err := a.secretFromStdin(ctx, "Once more: ", read)
	if err == nil && !slices.Equal(again, b) {
		err = errors.New("the two passphrases differ: nothing was written")
	}
	return b, err
}

func readFirstLine(r io.Reader) ([]byte, error) {
	line, err := bufio.NewReader(io.LimitReader(r, textfile.MaxSize)).ReadBytes('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return line, err
}
