package cli

import (
	"bytes"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/cmd/internal/cli/backup"
)

// The commands that need a daemon's socket say so if --host names a manager, and do not connect.
func TestCommandsOfOneNodeRefuseARemoteHost(t *testing.T) {
	var file bytes.Buffer
	w, err := backup.NewWriter(&file, "", backup.Header{})
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{
		"info", "cluster info", "cluster init", "cluster init --force-new-cluster", "cluster join --token t n1",
		"cluster leave", "cluster unlock", "cluster restore -", "version",
	} {
		var out strings.Builder
		args := append([]string{"--host", "127.0.0.1:1"}, strings.Fields(line)...)
		code := Run(t.Context(), args, bytes.NewReader(file.Bytes()), &out, &out)
		if (code == 1) == (line == "version") || !strings.Contains(out.String(), "run the command there") {
			t.Errorf("%s: status %d, %q", line, code, &out)
		}
	}
}
