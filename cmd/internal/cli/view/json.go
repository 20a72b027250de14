package view

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"time"
)

// OfJSON converts an object of Docker's API, with the names and values that encoding/json gives it. Empty fields stay,
// so that templates find them.
func OfJSON(x any) Value { return ofJSON(reflect.ValueOf(x)) }

func ofJSON(v reflect.Value) Value {
	isReference := v.Kind() == reflect.Pointer || v.Kind() == reflect.Interface
	if !v.IsValid() || isReference && v.IsNil() {
		return Value{}
	}
	switch x := v.Interface().(type) {
	case time.Duration:
		return Value{v: int64(x)}
	case []byte, json.Marshaler, encoding.TextMarshaler:
		var scalar any
		raw, _ := json.Marshal(x) // a value that the API could not send is null
		_ = json.Unmarshal(raw, &scalar)
		return Of(scalar)
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		out := ofJSON(v.Elem())
		out.marker = v.Kind() == reflect.Pointer && v.Elem().Kind() == reflect.Struct && v.Elem().NumField() == 0
		return out
	case reflect.Struct:
		return Value{v: jsonFields(v)}
	case reflect.Map:
		return Value{v: entries(v, ofJSON), labels: v.Type().Elem().Kind() == reflect.String, null: v.IsNil()}
	case reflect.Slice, reflect.Array:
		out := make([]Value, v.Len())
		for i := range out {
			out[i] = ofJSON(v.Index(i))
		}
		return Value{v: out, null: v.Kind() == reflect.Slice && v.IsNil()}
	}
	return of(v)
}

// jsonFields returns the fields of a struct. Its own hide those of the structs that it embeds.
func jsonFields(v reflect.Value) []Field {
	var own, embedded []Field
	for f, value := range v.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch inner := reflect.Indirect(value); {
		case f.Anonymous && name == "" && inner.Kind() == reflect.Struct:
			embedded = append(embedded, jsonFields(inner)...)
		case f.Anonymous && name == "" && !inner.IsValid(), !f.IsExported(), name == "-":
		default:
			shown := ofJSON(value)
			// A list or map that the API leaves out is empty, and not null, so that scripts can iterate over it.
			shown.null = shown.null && !strings.HasPrefix(options, "omit")
			own = append(own, Field{cmp.Or(name, f.Name), shown})
		}
	}
	isHidden := func(f Field) bool { return index(own, f.Name) >= 0 }
	return append(slices.DeleteFunc(embedded, isHidden), own...)
}
