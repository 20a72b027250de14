package specflags

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/swarmnet/swarmnet/model"
)

func TestSecretsAndConfigs(t *testing.T) {
	for line, want := range map[string]string{
		"":                                         "old>/run/secrets/old@v",
		"--secret-add old":                         "old>/run/secrets/old",
		"--secret-add src=new,target=old":          "new>/run/secrets/old",
		"--secret-rm old --secret-add a,env=A":     "a>A",
		"--secret-rm old --config-add a":           "a>/run/configs/a",
		"--secret-rm old --config-add a --image b": "a>/a",
		"--secret-rm old --secret-add Source=a,target=/b/,mode=0400":      "a>/b",
		"--secret-rm old --secret-add a,target=c --secret-add b,target=c": "a>/run/secrets/c b>/run/secrets/c",
		"--config-rm old":               "no such config",
		"--secret-add a,mode=8":         "mode needs a value",
		"--secret-add a,uid=root":       "uid needs a value",
		"--secret-add a,dst=b":          `"dst" is unknown`,
		"--secret-add target=b":         "needs a name",
		"--secret-add a,env=A,target=b": "either a target or a variable",
	} {
		f, s := Add(&cobra.Command{}, Update, Lookups{}), model.DefaultServiceSpec()
		s.Task.Secrets = []model.SecretRef{{Name: "old", Version: "v", Target: "/run/secrets/old"}}
		if err := f.cmd.ParseFlags(strings.Fields(line)); err != nil {
			t.Fatal(err)
		}
		err := f.Apply(&s, nil)
		var got []string
		for _, r := range s.Task.Secrets {
			got = append(got, strings.TrimSuffix(fmt.Sprintf("%s>%s%s@%s", r.Name, r.Target, r.Env, r.Version), "@"))
		}
		if err == nil && strings.Join(got, " ") != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, %v; want %s", line, got, err, want)
		}
	}
}

func FuzzSecretRef(f *testing.F) {
	f.Add(`source=a,"target=../b,c",uid=1,gid=2,mode=0o400`)
	f.Add("a,env=B")
	f.Fuzz(func(t *testing.T, s string) {
		r, err := secretRef(model.KindSecret, s, true)
		if err == nil && r.Validate() != nil || err != nil && strings.Contains(err.Error(), "\n") {
			t.Errorf("%+v, %v", r, err)
		}
	})
}
