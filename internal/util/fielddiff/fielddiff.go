// Package fielddiff finds the fields in which two values differ. It uses reflection, so it knows every field, unlike
// the shortcuts that it checks.
package fielddiff

import (
	"fmt"
	"reflect"
)

// maxPaths limits the result, because one fault may show in thousands of items.
const maxPaths = 20

// Paths returns the differing parts of two values, such as "name.Ports[3].Backends". An empty list or map equals nil.
// The paths have no values, which may be confidential.
func Paths[T any](name string, a, b T) []string {
	var f finder
	f.compare(name, reflect.ValueOf(&a).Elem(), reflect.ValueOf(&b).Elem())
	return f.paths
}

type finder struct{ paths []string }

func (f *finder) compare(path string, a, b reflect.Value) {
	if len(f.paths) >= maxPaths || reflect.DeepEqual(a.Interface(), b.Interface()) {
		return
	}
	switch kind := a.Kind(); {
	case kind == reflect.Struct && hasOnlyExportedFields(a.Type()):
		for i := range a.NumField() {
			f.compare(path+"."+a.Type().Field(i).Name, a.Field(i), b.Field(i))
		}
	case kind == reflect.Pointer && !a.IsNil() && !b.IsNil():
		f.compare(path, a.Elem(), b.Elem())
	case kind == reflect.Slice && a.Len() == b.Len():
		for i := range a.Len() {
			f.compare(fmt.Sprintf("%s[%d]", path, i), a.Index(i), b.Index(i))
		}
	case kind == reflect.Map && a.Len() == 0 && b.Len() == 0:
	default:
		f.paths = append(f.paths, path)
	}
}

func hasOnlyExportedFields(t reflect.Type) bool {
	for field := range t.Fields() {
		if !field.IsExported() {
			return false
		}
	}
	return true
}
