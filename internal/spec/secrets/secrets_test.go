package secrets

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

const planted = "planted-value"

type set = map[model.SecretID]model.Secret

func stored(kind model.SecretKind, name, data string, templated bool) model.Secret {
	v := model.SecretVersion{ID: model.SecretID(name), Data: []byte(data), Templated: templated}
	return model.Secret{ID: v.ID, Kind: kind, Name: name, Versions: []model.SecretVersion{v}}
}

// result returns what a task with a secret and a config gets for a template.
func result(kind model.SecretKind, text string) (string, error) {
	all := set{
		"t": stored(kind, "t", text, true), "db": stored(model.KindSecret, "db", planted, false),
		"site": stored(model.KindConfig, "site", "{{plain}}", false),
	}
	if err := CheckTemplate(all["t"]); err != nil {
		return "", err
	}
	t := model.Task{Service: "s", ServiceName: "web", Slot: 2, ServiceLabels: map[string]string{"a": "1", "b": "2"}}
	t.Spec.Env = []string{"A=old", "A=b=c", "KEY=" + planted}
	t.Spec.Secrets = []model.SecretRef{
		{Kind: kind, Name: "t", Version: "t", Target: "/t"},
		{Name: "db", Version: "db", Target: "/run/secrets/password"},
		{Kind: model.KindConfig, Name: "site", Version: "site", Target: "/etc/site"},
	}
	contents, err := For(t, all).Contents(t, model.Node{Description: model.NodeDescription{Hostname: "n1"}})
	if err != nil {
		return "", err
	}
	return string(contents[0]), nil
}

var templates = map[string]string{
	`{{.Service.Name}}.{{.Task.Slot}}@{{.Node.Hostname}}`:     "web.2@n1",
	`{{range $k, $v := .Service.Labels}}{{$k}}{{$v}} {{end}}`: "a1 b2 ",
	`{{env "A"}}|{{env "B"}}|{{.Service.Labels.none}}|`:       "b=c|||",
	`{{secret "password"}} {{secret "db"}}`:                   planted + " " + planted,
	`{{join "," (config "/etc/site") (config "site")}}`:       "{{plain}},{{plain}}",

	"\n{{nosuch}}":                     `line 2: function "nosuch" not defined`,
	"{{.Task.Nosuch}}":                 "can't evaluate field Nosuch",
	`{{secret "site"}}`:                `the service has no secret "site"`,
	"\n\n{{range secret `db`}}{{end}}": "line 3: the cause is not shown",
	`{{range env "KEY"}}{{end}}`:       "the cause is not shown",
	`{{secret (secret "db")}}`:         "the cause is not shown",
	`{{range 9999999999}}{{end}}`:      "it does not end",
	`{{range 9999999}}long{{end}}`:     "more than 4 MiB",
}

func TestTemplates(t *testing.T) {
	testenv.Heavy(t)
	for text, want := range templates {
		got, err := result(model.KindConfig, text)
		if err == nil && got != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}

func TestErrorsDoNotQuoteASecretThatIsATemplate(t *testing.T) {
	for _, text := range []string{"{{hunter2}}", `{{config "hunter2"}}`, "{{.hunter2}}", `{{template "hunter2"}}`} {
		if _, err := result(model.KindSecret, text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzTemplate(f *testing.F) {
	for text := range templates {
		if !strings.Contains(text, "999") {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		_, err := result(model.KindConfig, text)
		if err != nil && strings.Contains(err.Error(), planted) && !strings.Contains(text, planted) {
			t.Errorf("the error has the secret: %v", err)
		}
	})
}

func TestATaskWaitsForItsVersionsAndItsLogin(t *testing.T) {
	task := model.Task{Service: "s"}
	task.Spec.Container = &model.Container{Image: "r.example/app"}
	data := wire.LoginData(&pb.RegistryLogin{Registry: "r.example", Password: planted})
	login := stored(model.KindLogin, "s/r.example", string(data), false)
	if g := For(task, set{"l": login}); g.Missing || g.Login.Password != planted {
		t.Errorf("with its login: %+v", g)
	}
	other := stored(model.KindLogin, "other/r.example", string(data), false)
	if For(task, set{"l": other}).Login.Password != "" {
		t.Error("it has the login of another service")
	}
	login.Versions = nil
	if !For(task, set{"l": login}).Missing {
		t.Error("it does not wait for a login that was left out on the disk")
	}
	task.Spec.Secrets = []model.SecretRef{{Name: "db", Version: "newer"}}
	if !For(task, nil).Missing || !For(task, set{"db": stored(model.KindSecret, "db", planted, false)}).Missing {
		t.Error("it does not wait for its version")
	}
	task.Status.State = model.TaskRunning
	if For(task, nil).Missing {
		t.Error("it waits although it runs")
	}
}
