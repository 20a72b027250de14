package state

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// FieldChange is a setting with its values before and after a change. An absent value is empty.
type FieldChange struct{ Field, Old, New string }

// These constants limit the size of an event, because thousands are retained.
const (
	maxFields    = 64
	maxFieldText = 512 // bytes
)

// changedFields returns the settings that a change has set. It uses reflection, so that new fields of specs need no
// code here.
func (c Change) changedFields() []FieldChange {
	if c.After == nil {
		return nil
	}
	d := fieldDiff{created: c.Before == nil}
	before, after := reflect.ValueOf(c.Before), reflect.ValueOf(c.After)
	if d.created {
		before = reflect.Zero(after.Type())
	} else if after.Type() == reflect.TypeFor[model.Cluster]() {
		d.compareCluster(before, after)
	}
	for _, name := range kindByType[after.Type()].shownFields() {
		f, _ := after.Type().FieldByName(name)
		if name == "Spec" { // the fields of the spec are shown without this prefix
			name = ""
		}
		d.compareField(name, before, after, f.Index[0])
	}
	return d.limitedChanges()
}

// fieldDiff collects the differences between two values of a type.
type fieldDiff struct {
	created bool // there are no old values
	out     []FieldChange
}

func (d *fieldDiff) add(field, before, after string) {
	if d.created {
		before = ""
	}
	d.out = append(d.out, FieldChange{shorten(field), shorten(before), shorten(after)})
}

func shorten(s string) string {
	if len(s) <= maxFieldText {
		return s
	}
	return strings.ToValidUTF8(s[:maxFieldText], "") + "…"
}

// limitedChanges returns the differences. If there are too many, it leaves out labels and variables, so that a large
// number of these cannot conceal another change.
func (d *fieldDiff) limitedChanges() []FieldChange {
	if len(d.out) <= maxFields {
		return d.out
	}
	var kept []FieldChange
	keys := 0
	for _, f := range d.out {
		if strings.Contains(f.Field, "[") {
			keys++
			if keys > maxFields {
				continue
			}
		}
		kept = append(kept, f)
	}
	if keys > maxFields {
		kept = append(kept, FieldChange{Field: "…", New: fmt.Sprintf("%d more", keys-maxFields)})
	}
	return kept
}

// compareCluster compares two clusters. Outside the spec, it shows only numbers and booleans, because the other fields
// contain keys.
func (d *fieldDiff) compareCluster(a, b reflect.Value) {
	for i := range a.NumField() {
		name, x, y := a.Type().Field(i).Name, a.Field(i), b.Field(i)
		switch {
		case name == "Meta" || name == "SpecUpdated" || name == "GossipKeyCreated":
		case name == "LimitedTokens":
			d.compareMaps(name, tokenTexts(x), tokenTexts(y), quoteEmpty)
		case name == "Spec":
			d.compare("", x, y)
		case name == "CA":
			for _, public := range []string{"Digest", "Stage"} {
				d.compare("CA."+public, x.FieldByName(public), y.FieldByName(public))
			}
		case x.CanUint() || x.Kind() == reflect.Bool:
			d.compare(name, x, y)
		case !reflect.DeepEqual(x.Interface(), y.Interface()):
			d.add(name, model.Hidden, model.Hidden)
		}
	}
}

// compareField compares the i-th field of two structs, and hides it if it is secret.
func (d *fieldDiff) compareField(path string, a, b reflect.Value, i int) {
	x, y := a.Field(i), b.Field(i)
	switch secrecy := secretFields()[structField{a.Type(), i}]; {
	case secrecy == pb.Secrecy_SECRECY_UNSPECIFIED:
		d.compare(path, x, y)
	case secrecy == pb.Secrecy_SECRECY_VALUES:
		d.compareMaps(path, envByName(x), envByName(y), func(string) string { return model.Hidden })
	case !reflect.DeepEqual(x.Interface(), y.Interface()):
		d.add(path, hiddenUnlessAbsent(x), hiddenUnlessAbsent(y))
	}
}

func hiddenUnlessAbsent(v reflect.Value) string {
	if v.IsZero() {
		return ""
	}
	return model.Hidden
}

// compare adds the differences between two values. It descends into maps of strings and structs of settings.
func (d *fieldDiff) compare(path string, a, b reflect.Value) {
	switch t := a.Type(); {
	case t == reflect.TypeFor[map[string]string]():
		d.compareMaps(path, a.Interface().(map[string]string), b.Interface().(map[string]string), quoteEmpty)
	case t.Kind() == reflect.Pointer && isSettingsStruct(t.Elem()):
		d.compare(path, elemOrZero(a), elemOrZero(b))
	case isSettingsStruct(t):
		if path != "" {
			path += "."
		}
		for i := range t.NumField() {
			if !isTriviallyEqual(a.Field(i), b.Field(i)) {
				d.compareField(path+t.Field(i).Name, a, b, i)
			}
		}
	case !reflect.DeepEqual(a.Interface(), b.Interface()):
		// Equal texts may hide different secrets.
		if x, y := fieldText(a), fieldText(b); x != y || strings.Contains(x, "="+model.Hidden) {
			d.add(path, x, y)
		}
	}
}

// isTriviallyEqual is a quick test that saves the full comparison for most fields. It may return false for equal
// values.
func isTriviallyEqual(a, b reflect.Value) bool {
	if a.CanInt() || a.CanUint() || a.Kind() == reflect.String {
		return a.Equal(b)
	}
	return a.IsZero() && b.IsZero()
}

// isSettingsStruct reports whether t is a struct of package model, and not a single value such as an address or a
// time.
func isSettingsStruct(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.PkgPath() == reflect.TypeFor[model.Meta]().PkgPath()
}

func elemOrZero(pointer reflect.Value) reflect.Value {
	if pointer.IsNil() {
		return reflect.Zero(pointer.Type().Elem())
	}
	return pointer.Elem()
}

// envByName turns a list of NAME=VALUE into a map.
func envByName(env reflect.Value) map[string]string {
	out := make(map[string]string, env.Len())
	for i := range env.Len() {
		name, value, _ := strings.Cut(env.Index(i).String(), "=")
		out[name] = value
	}
	return out
}

// tokenTexts describes limited join tokens by their ids, without secrets.
func tokenTexts(tokens reflect.Value) map[string]string {
	out := map[string]string{}
	for _, t := range tokens.Interface().([]model.LimitedToken) {
		text := fmt.Sprintf("%s uses=%d", t.Role, t.Uses)
		if t.MaxUses != 0 {
			text += fmt.Sprint("/", t.MaxUses)
		}
		if !t.Expires.IsZero() {
			text += " expires=" + t.Expires.UTC().Format(time.RFC3339)
		}
		out[model.ShortID(t.ID)] = text
	}
	return out
}

func quoteEmpty(s string) string {
	if s == "" {
		return `""`
	}
	return s
}

// compareMaps compares two maps. show returns the text for a value.
func (d *fieldDiff) compareMaps(path string, a, b map[string]string, show func(string) string) {
	first := len(d.out)
	for k, before := range a {
		if after, ok := b[k]; !ok {
			d.add(path+"["+k+"]", show(before), "")
		} else if before != after {
			d.add(path+"["+k+"]", show(before), show(after))
		}
	}
	for k, after := range b {
		if _, ok := a[k]; !ok {
			d.add(path+"["+k+"]", "", show(after))
		}
	}
	slices.SortFunc(d.out[first:], func(x, y FieldChange) int { return strings.Compare(x.Field, y.Field) })
}

// fieldText returns a value for users. Of a struct it shows the fields that are set.
func fieldText(v reflect.Value) string {
	var parts []string
	switch kind := v.Kind(); {
	case kind == reflect.Pointer && v.IsNil(), (kind == reflect.Slice || kind == reflect.Map) && v.Len() == 0:
		return ""
	case kind == reflect.Pointer:
		return fieldText(v.Elem())
	case kind == reflect.Slice:
		for _, e := range v.Seq2() {
			s := fieldText(e)
			if e.Kind() == reflect.String && (s == "" || strings.ContainsAny(s, ` "`)) {
				s = strconv.Quote(s)
			}
			parts = append(parts, s)
		}
		return "[" + strings.Join(parts, " ") + "]"
	case isSettingsStruct(v.Type()):
		for f, e := range v.Fields() {
			switch {
			case e.IsZero():
			case secretFields()[structField{v.Type(), f.Index[0]}] != pb.Secrecy_SECRECY_UNSPECIFIED:
				parts = append(parts, f.Name+"="+model.Hidden)
			default:
				parts = append(parts, f.Name+"="+fieldText(e))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(v)
}
