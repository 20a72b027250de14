// Package filter turns the KEY=VALUE filters of a command or a request into a test of objects. A Table has the keys for
// one kind of object. The command line and Docker's API share the tables of package ops.
package filter

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Args has the values of each key.
type Args map[string][]string

// Parse reads filters of the form KEY=VALUE. Like Docker's client, it ignores the case of a key, and spaces around both.
func Parse(filters []string) (Args, error) {
	args := Args{}
	for _, text := range filters {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, &Error{Filter: text, Reason: "expected KEY=VALUE"}
		}
		args.Add(strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(value))
	}
	return args, nil
}

// Add adds a value to a key, unless the key has it.
func (a Args) Add(key, value string) {
	if !slices.Contains(a[key], value) {
		a[key] = append(a[key], value)
	}
}

// Has reports whether one of the keys has a value.
func (a Args) Has(keys ...string) bool {
	return slices.ContainsFunc(keys, func(key string) bool { return len(a[key]) > 0 })
}

// Error is the refusal of a filter.
type Error struct {
	Filter string // KEY=VALUE, or only KEY if that is unknown
	Reason string
}

func (e *Error) Error() string { return fmt.Sprintf("invalid filter '%s': %s", e.Filter, e.Reason) }

// Invalid returns the error with which a key refuses a value. Compile adds the filter to it.
func Invalid(format string, args ...any) error { return &Error{Reason: fmt.Sprintf(format, args...)} }

// Test reports whether an object passes.
type Test[T any] func(T) bool

// Repeat is the meaning of several values for one key.
type Repeat int

const (
	AnyValue  Repeat = iota // an object must match one of them
	AllValues               // an object must match each
	OneValue                // they are refused
)

// Key is a key of a Table.
type Key[T any] struct {
	// Parse returns the test for a value. It may look up an object that the value names.
	Parse  func(value string) (Test[T], error)
	Repeat Repeat
	Values []string // to offer for completion
}

// Table has the keys by their names.
type Table[T any] map[string]Key[T]

// Keys returns the sorted names of the keys.
func (t Table[T]) Keys() []string { return slices.Sorted(maps.Keys(t)) }

// Compile returns the test that an object passes if it matches all keys of args. It returns an *Error for an unknown key
// or an impossible value, and the error of a lookup as it is.
func (t Table[T]) Compile(args Args) (Test[T], error) {
	var tests []Test[T]
	for _, name := range slices.Sorted(maps.Keys(args)) {
		key, known := t[name]
		if !known {
			reason := fmt.Sprintf("there is no key %q; expected one of %s", name, strings.Join(t.Keys(), ", "))
			return nil, &Error{Filter: name, Reason: reason}
		}
		test, err := key.compile(name, args[name])
		if err != nil {
			return nil, err
		}
		tests = append(tests, test)
	}
	return all(tests), nil
}

func (k Key[T]) compile(name string, values []string) (Test[T], error) {
	if k.Repeat == OneValue && len(values) > 1 {
		return nil, &Error{Filter: name + "=" + values[1], Reason: name + " takes only one value"}
	}
	tests := make([]Test[T], len(values))
	for i, value := range values {
		test, err := k.Parse(value)
		if refusal, ok := errors.AsType[*Error](err); ok {
			refusal.Filter = name + "=" + value
		}
		if err != nil {
			return nil, err
		}
		tests[i] = test
	}
	if k.Repeat == AllValues || len(tests) == 0 {
		return all(tests), nil
	}
	return func(obj T) bool {
		return slices.ContainsFunc(tests, func(test Test[T]) bool { return test(obj) })
	}, nil
}

func all[T any](tests []Test[T]) Test[T] {
	return func(obj T) bool {
		return !slices.ContainsFunc(tests, func(test Test[T]) bool { return !test(obj) })
	}
}

// Via returns a table that applies the keys of t to a part of an object.
func Via[Whole, T any](t Table[T], part func(Whole) T) Table[Whole] {
	out := Table[Whole]{}
	for name, key := range t {
		parse := func(value string) (Test[Whole], error) {
			test, err := key.Parse(value)
			return func(obj Whole) bool { return test(part(obj)) }, err
		}
		out[name] = Key[Whole]{Parse: parse, Repeat: key.Repeat, Values: key.Values}
	}
	return out
}
