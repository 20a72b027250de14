// Package view converts objects of the vocabulary to the output of `inspect`. Fields keep their names and order.
// Enumerations, addresses and durations become text, octets base64, and zero times null.
package view

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"
)

// Field is a named value of an object.
type Field struct {
	Name  string
	Value Value
}

// Value is a scalar (string, bool, integer, float64, nil), a list, or an object, whose fields keep their order.
type Value struct {
	v      any
	labels bool    // it is a map of texts, in which an absent key stands for ""
	null   bool    // it is an empty list or map, which is null in JSON
	marker bool    // it is an object without fields, which is true in templates
	detail []Field // fields that a text has in templates, see With
}

// Any returns the scalar, a []Value, or a []Field.
func (v Value) Any() any { return v.v }

// Scalar reports whether v is neither list nor object.
func (v Value) Scalar() bool {
	switch v.v.(type) {
	case []Value, []Field:
		return false
	}
	return true
}

// Empty reports whether the value is empty, so that --pretty can omit it.
func (v Value) Empty() bool {
	switch x := v.v.(type) {
	case nil:
		return true
	case []Value:
		return len(x) == 0
	case []Field:
		return !slices.ContainsFunc(x, func(f Field) bool { return !f.Value.Empty() })
	case string:
		return x == ""
	}
	return false
}

// With returns an object with the fields of extra added, at every depth. No value of v changes. If v has a text where
// extra has an object, only templates find the fields of that object.
func (v Value) With(extra Value) Value {
	added, _ := extra.v.([]Field)
	own, ok := v.v.([]Field)
	if !ok {
		v.detail = added
		return v
	}
	own = slices.Clone(own)
	for _, f := range added {
		if i := index(own, f.Name); i >= 0 {
			own[i].Value = own[i].Value.With(f.Value)
		} else {
			own = append(own, f)
		}
	}
	v.v = own
	return v
}

// Replace returns an object with another value for one of its fields.
func (v Value) Replace(name string, by Value) Value {
	own := slices.Clone(v.v.([]Field))
	own[index(own, name)].Value = by
	v.v = own
	return v
}

func index(fields []Field, name string) int {
	return slices.IndexFunc(fields, func(f Field) bool { return f.Name == name })
}

// MarshalJSON writes the fields in their order.
func (v Value) MarshalJSON() ([]byte, error) {
	if v.null {
		return json.Marshal(nil)
	}
	fields, ok := v.v.([]Field)
	if !ok {
		return json.Marshal(v.v)
	}
	var b bytes.Buffer
	b.WriteByte('{')
	for i, f := range fields {
		if i > 0 {
			b.WriteByte(',')
		}
		name, err := json.Marshal(f.Name)
		if err != nil {
			return nil, err
		}
		value, err := json.Marshal(f.Value)
		if err != nil {
			return nil, err
		}
		b.Write(name)
		b.WriteByte(':')
		b.Write(value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// Of converts an object. The fields of an embedded struct become fields of the outer one.
func Of(x any) Value { return of(reflect.ValueOf(x)) }

func of(v reflect.Value) Value {
	if !v.IsValid() {
		return Value{}
	}
	switch x := v.Interface().(type) {
	case time.Time:
		if x.IsZero() {
			return Value{}
		}
		return Value{v: x.UTC().Format(time.RFC3339Nano)}
	case time.Duration:
		return Value{v: x.String()}
	case Value:
		return x
	case []byte:
		return Value{v: base64.StdEncoding.EncodeToString(x)} // like encoding/json
	case interface{ IsValid() bool }: // types of netip
		if !x.IsValid() {
			return Value{v: ""}
		}
		return Value{v: fmt.Sprint(x)}
	}
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		if v.IsNil() {
			return Value{}
		}
		return of(v.Elem())
	case reflect.Struct:
		return Value{v: fields(v)}
	case reflect.Map:
		return Value{v: entries(v, of), labels: v.Type().Elem().Kind() == reflect.String}
	case reflect.Slice:
		out := make([]Value, v.Len())
		for i := range out {
			out[i] = of(v.Index(i))
		}
		return Value{v: out}
	case reflect.Array: // a MAC address
		if v.IsZero() { // no address
			return Value{v: ""}
		}
		return Value{v: fmt.Sprint(v.Interface())}
	case reflect.Uint8: // an enumeration
		return Value{v: fmt.Sprint(v.Interface())}
	case reflect.String:
		return Value{v: v.String()}
	case reflect.Bool:
		return Value{v: v.Bool()}
	case reflect.Float32, reflect.Float64:
		return Value{v: v.Float()}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return Value{v: v.Int()}
	case reflect.Uint, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return Value{v: v.Uint()}
	}
	return Value{v: fmt.Sprint(v.Interface())}
}

func fields(v reflect.Value) []Field {
	var out []Field
	for i := range v.NumField() {
		f := v.Type().Field(i)
		switch {
		case f.Anonymous && f.Type.Kind() == reflect.Struct:
			out = append(out, fields(v.Field(i))...)
		case f.IsExported() && f.Tag.Get("inspect") != "-":
			out = append(out, Field{f.Name, of(v.Field(i))})
		}
	}
	return out
}

func entries(v reflect.Value, convert func(reflect.Value) Value) []Field {
	out := []Field{}
	for it := v.MapRange(); it.Next(); {
		out = append(out, Field{fmt.Sprint(it.Key().Interface()), convert(it.Value())})
	}
	slices.SortFunc(out, func(a, b Field) int { return bytes.Compare([]byte(a.Name), []byte(b.Name)) })
	return out
}
