package cli

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"text/template"
)

// unescape replaces \t and \n, because single quotes in a shell keep them. Actions stay as they are, because their
// strings have the same escapes and must not contain a line break.
func unescape(s string) string {
	escapes := strings.NewReplacer(`\t`, "\t", `\n`, "\n")
	var b strings.Builder
	for part := range strings.SplitAfterSeq(s, "}}") {
		text, _, _ := strings.Cut(part, "{{")
		b.WriteString(escapes.Replace(text) + part[len(text):])
	}
	return b.String()
}

// parseTemplate parses a --format with Docker's functions.
func parseTemplate(text string) (*template.Template, error) {
	onText := func(f func(string) string) any { return func(v any) string { return f(fmt.Sprint(v)) } }
	t, err := template.New("format").Funcs(template.FuncMap{
		"upper": onText(strings.ToUpper), "lower": onText(strings.ToLower), "title": onText(strings.ToTitle),
		"json":  func(v any) (string, error) { b, err := json.Marshal(v); return string(b), err },
		"split": func(v any, sep string) []string { return strings.Split(fmt.Sprint(v), sep) },
		"truncate": func(v any, n int) string {
			r := []rune(fmt.Sprint(v))
			return string(r[:min(max(n, 0), len(r))])
		},
		"join": joinList, "pad": pad,
	}).Parse(text)
	if err != nil {
		return nil, usagef("--format: %v", strings.TrimPrefix(err.Error(), "template: "))
	}
	return t, nil
}

func joinList(list any, sep string) (string, error) {
	v := reflect.ValueOf(list)
	if v.Kind() != reflect.Slice {
		return "", fmt.Errorf("%v is not a list", list)
	}
	texts := make([]string, v.Len())
	for i := range texts {
		texts[i] = fmt.Sprint(v.Index(i))
	}
	return strings.Join(texts, sep), nil
}

// pad puts spaces around a text that is not empty.
func pad(v any, before, after int) string {
	if v == "" {
		return ""
	}
	return fmt.Sprintf("%*s%v%*s", before, "", v, after, "")
}

func templateError(err error, row reflect.Type) error {
	var fields []string
	if row.Kind() == reflect.Struct {
		for f := range row.Fields() {
			if f.IsExported() {
				fields = append(fields, "."+f.Name)
			}
		}
	}
	return usagef("--format: %v; there are %s", strings.TrimPrefix(err.Error(), "template: "),
		strings.Join(fields, " "))
}

// rowLabels gives the templates of a row `.Label "KEY"`.
type rowLabels struct{ labels map[string]string }

// Label returns the value of a label, or "" if it is absent.
func (r rowLabels) Label(key string) string { return printable(r.labels[key]) }
