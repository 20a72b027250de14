package cli

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/backup"
	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

func TestFormsOfAPassphrase(t *testing.T) {
	for content, want := range map[string][]string{
		"open sesame\r\n":          {"open sesame"},
		"\ufeffsesame\r\n":         {"sesame", "\ufeffsesame"},
		"\xff\xfeo\x00k\x00\n\x00": {"ok", "\xff\xfeo\x00k\x00\n\x00"},
		"sesame \n \n":             {"sesame", "sesame \n "},
		"two\r\nlines\r\n":         {"two\nlines", "two\r\nlines"},
		"\x00\x81 random \n":       {"\x00\x81 random "},
		"\ufeff\r\n":               nil,
		"":                         nil,
	} {
		file := filepath.Join(t.TempDir(), "secret")
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{file, "-"} {
			a := &app{stdin: strings.NewReader(content)}
			got, err := a.passphrases(t.Context(), name, true)
			if !slices.Equal(got, want) || (err != nil) != (want == nil) {
				t.Errorf("%q in %s: %q, %v", content, name, got, err)
			}
		}
	}
}

// Older versions sealed with the bytes of the file.
func TestBackupSealedWithAByteOrderMarkOpens(t *testing.T) {
	if testenv.Quick() {
		t.Skip("long: make test-seeds runs it")
	}
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, "\ufeffsesame", backup.Header{})
	if err != nil || w.Close() != nil {
		t.Fatal(err)
	}
	a := &app{stdin: strings.NewReader("\ufeffsesame\r\n")}
	_, _, err = backup.OpenWithAny(&file, func() ([]string, error) { return a.passphrases(t.Context(), "-", false) })
	if err != nil {
		t.Error(err)
	}
}

func TestEmptyNamesOfSecretFilesAreRefused(t *testing.T) {
	t.Setenv("SWARMNET_HOST", "unix:///nonexistent/swarmnet.sock")
	for _, args := range []string{
		"cluster backup --passphrase-file= -", "cluster backup --seal --passphrase-file= -",
		"cluster restore --passphrase-file= -", "cluster restore --passphrase-file - -",
		"cluster join --token-file= n1", "cluster unlock --key-file=", "cluster ca --rotate --ca-cert= --ca-key=",
	} {
		var errs bytes.Buffer
		if code := Run(t.Context(), strings.Fields(args), strings.NewReader("x\n"), io.Discard, &errs); code != 2 {
			t.Errorf("swarmnet %s: status %d: %s", args, code, &errs)
		}
	}
}
