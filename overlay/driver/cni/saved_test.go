package cni

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/driver"
)

func TestConfigurationAsWindowsSavesIt(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("p", "#!/bin/sh\n"+`echo '{"cniVersion":"1.0.0","supportedVersions":["1.0.0"]}'`)
	write("x/more.conf", "\xff\xfe"+strings.Join(strings.Split(`{"type":"p","n":2}`, ""), "\x00")+"\x00")
	write("x.conflist", "\ufeff{\r\n\t"+`"name":"x","cniVersion":"1.0.0","plugins":[{"type":"p"}]}`)
	spec := model.NetworkSpec{Options: map[string]string{driver.Conf: dir + "/x.conflist", driver.BinDir: dir}}
	if got, err := Load(t.Context(), spec); err != nil || !strings.Contains(got, `[{"type":"p"},{"type":"p","n":2}]`) {
		t.Errorf("%s, %v", got, err)
	}
	write("x.conflist", "{\r\n\"name\": \"x\",\r\n}")
	if _, err := Load(t.Context(), spec); err == nil || !strings.Contains(err.Error(), "it is not JSON: line 3: ") {
		t.Errorf("a comma too many: %v", err)
	}
}
