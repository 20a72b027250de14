package secrets

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"text/template"

	"github.com/swarmnet/swarmnet/model"
)

// Each of these templates would also end without the limits, so that a failure does not exhaust the machine.
func TestTemplatesAreBounded(t *testing.T) {
	const big = `{{$s := printf "%999999s" ""}}`
	grow := func(n int, call string) string {
		return fmt.Sprintf(`{{$s := "\\&%%"}}{{range %d}}{{$s = %s}}{{end}}`, n, call)
	}
	nest := func(n int, block string) string { return strings.Repeat(block, n) + strings.Repeat("{{end}}", n) }
	const text, endless, deep, many = "too much text", "does not end", "nested too deeply", "too many variables"
	for name, c := range map[string]struct{ text, want string }{
		"print":          {grow(23, "print $s $s"), text},
		"println":        {grow(23, "println $s $s"), text},
		"printf":         {grow(23, `printf "%s%[1]s" $s`), text},
		"join":           {grow(23, `join $s "" "" ""`), text},
		"js":             {grow(24, "js $s"), text},
		"html":           {grow(18, "html $s $s"), text},
		"urlquery":       {grow(18, "urlquery $s $s"), text},
		"width":          {`{{$s := printf "%9999999d" 1}}`, text},
		"star":           {`{{$s := printf "` + strings.Repeat("%[1]*[1]d", 9) + `" 999999}}`, text},
		"width of each":  {`{{$s := printf "%999999v" .}}`, text},
		"many texts":     {big + `{{range 80}}{{$t := print $s}}{{end}}`, text},
		"comparisons":    {big + `{{range 20000}}{{if eq $s $s}}{{end}}{{end}}`, endless},
		"piped key":      {big + `{{range 20000}}{{$s | index $.Service.Labels}}{{end}}`, endless},
		"long body":      {`{{range 40000}}{{$a := or` + strings.Repeat(" 1", 999) + `}}{{end}}`, endless},
		"recursion":      {`{{define "a"}}{{template "a"}}{{end}}{{template "a"}}`, deep},
		"nested loops":   {nest(1000, "{{range 1}}"), deep},
		"nested blocks":  {nest(21000, "{{if 1}}"), many},
		"many variables": {strings.Repeat("{{$a := 1}}", 20000), many},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := result(model.KindConfig, c.text)
		runtime.ReadMemStats(&after)
		mib := (after.TotalAlloc - before.TotalAlloc) >> 20
		if !strings.Contains(fmt.Sprint(err), c.want) || mib > 256 {
			t.Errorf("%s: got %v after allocating %d MiB, want %q", name, err, mib, c.want)
		}
	}
}

func TestTheTemplatesOfATaskShareTheLimits(t *testing.T) {
	task := model.Task{Service: "s"}
	for range 20 {
		task.Spec.Secrets = append(task.Spec.Secrets, model.SecretRef{Name: "t", Version: "t"})
	}
	all := set{"t": stored(model.KindSecret, "t", `{{printf "%4000000s" ""}}`, true)}
	if _, err := For(task, all).Contents(task, model.Node{}); err == nil {
		t.Error("a task gets 80 MB from its templates")
	}
}

func TestLimitsDoNotChangeResults(t *testing.T) {
	data := model.Task{ServiceLabels: map[string]string{"a": "1", "b": "2"}}.TemplateData(model.Node{})
	for _, text := range []string{
		``, `{{define "a"}}{{end}}{{block "b" 1}}{{.}}{{end}}{{template "a"}}`,
		`{{define "a"}}{{eq . nil}}{{range .}}{{else}}none{{end}}{{print .}}{{html .}}{{end}}{{template "a"}}`,
		`{{define "a"}}{{if .}}{{index . 0}}{{template "a" slice . 1}}{{end}}{{end}}{{template "a" printf "%4000d" 1}}`,
		`{{range $i := 9}}{{if eq $i 1 3}}{{continue}}{{else if $i | lt 5}}{{break}}{{end}}{{$i}}{{end}}`,
		`{{index .Service.Labels "a"}}{{eq (.Service).Labels.none ""}}{{.Service.Labels | printf "%5v"}}`,
		`{{printf "%[2]*[1]d %%" 7 3}}{{println 1.5 nil}}{{js "<'"}}{{urlquery "a b" 1}}{{or 1 (index "" 9)}}`,
		`{{$s := ""}}{{range 2000}}{{$s = print $s "host-" . ","}}{{end}}{{$s}}`,
		`{{range $a := 256}}{{range 256}}{{if ne . 0}}{{printf "10.0.%d.%d\n" $a .}}{{end}}{{end}}{{end}}`,
	} {
		var want strings.Builder
		plain := template.Must(template.New("").Option("missingkey=zero").Parse(text))
		if err := plain.Execute(&want, data); err != nil {
			t.Fatal(err)
		}
		if got, err := result(model.KindConfig, text); err != nil || got != want.String() {
			t.Errorf("%s: got %.99q, %v; want %.99q", text, got, err, &want)
		}
	}
}

func TestTheErrorOfATaskQuotesNoConfig(t *testing.T) {
	for _, text := range []string{
		`{{range config "site"}}{{end}}`, `{{range slice (config "site") 2}}{{end}}`, `{{range "plain"}}{{end}}`,
		`{{index "plain" 9}}`, `{{template "plain"}}`, `{{"plain" 1}}`, `{{call "plain"}}`,
	} {
		if _, err := result(model.KindConfig, text); err == nil || strings.Contains(err.Error(), "plain") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
