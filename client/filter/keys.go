package filter

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Parsed returns a key that converts each value once, and then compares the result with objects.
func Parsed[T, V any](parse func(string) (V, error), match func(T, V) bool) Key[T] {
	return Key[T]{Parse: func(text string) (Test[T], error) {
		value, err := parse(text)
		return func(obj T) bool { return match(obj, value) }, err
	}}
}

// With returns the key with another meaning of several values.
func (k Key[T]) With(r Repeat) Key[T] {
	k.Repeat = r
	return k
}

// Offering returns the key with values for completion.
func (k Key[T]) Offering(values ...string) Key[T] {
	k.Values = values
	return k
}

// Text returns a key that accepts any value.
func Text[T any](match func(obj T, value string) bool) Key[T] {
	return Parsed(func(value string) (string, error) { return value, nil }, match)
}

// Equal returns a key whose values are a whole field.
func Equal[T any](field func(T) string) Key[T] {
	return Text(func(obj T, value string) bool { return field(obj) == value })
}

// Prefix returns a key whose values begin a field.
func Prefix[T any, S ~string](field func(T) S) Key[T] {
	return Text(func(obj T, value string) bool { return strings.HasPrefix(string(field(obj)), value) })
}

// Pattern returns a key whose values are regular expressions for a part of one of an object's names.
func Pattern[T any](names func(T) []string) Key[T] {
	compile := func(value string) (*regexp.Regexp, error) {
		pattern, err := regexp.Compile(value)
		if err != nil {
			return nil, Invalid("%v", err)
		}
		return pattern, nil
	}
	return Parsed(compile, func(obj T, p *regexp.Regexp) bool { return slices.ContainsFunc(names(obj), p.MatchString) })
}

// Choice returns a key that accepts only some values, in any case. They must be in lower case, as match gets them.
func Choice[T any](values []string, match func(obj T, value string) bool) Key[T] {
	choose := func(text string) (string, error) {
		value := strings.ToLower(text)
		if !slices.Contains(values, value) {
			return "", Invalid("expected one of %s", strings.Join(values, ", "))
		}
		return value, nil
	}
	return Parsed(choose, match).Offering(values...)
}

// OneOf returns a Choice whose values are a whole field.
func OneOf[T any](values []string, field func(T) string) Key[T] {
	return Choice(values, func(obj T, value string) bool { return field(obj) == value })
}

// ParseTruth reads true or false, also as 1 or 0.
func ParseTruth(value string) (bool, error) {
	truth, err := strconv.ParseBool(value)
	if err != nil {
		return false, Invalid("expected true or false")
	}
	return truth, nil
}

// Truth returns a key that takes one value, true or false.
func Truth[T any](is func(T) bool) Key[T] {
	key := Parsed(ParseTruth, func(obj T, want bool) bool { return is(obj) == want })
	return key.With(OneValue).Offering("true", "false")
}

// Label returns a key whose values are NAME or NAME=VALUE. An object must have all of them.
func Label[T any](labels func(T) map[string]string) Key[T] {
	return LabelBy(func(obj T, name string) (string, bool) {
		value, has := labels(obj)[name]
		return value, has
	})
}

// LabelBy is Label for objects whose labels are looked up one at a time.
func LabelBy[T any](lookUp func(obj T, name string) (value string, has bool)) Key[T] {
	return Key[T]{Repeat: AllValues, Parse: func(text string) (Test[T], error) {
		name, want, hasValue := strings.Cut(text, "=")
		if name == "" {
			return nil, Invalid("expected the name of a label, or NAME=VALUE")
		}
		return func(obj T) bool {
			value, has := lookUp(obj, name)
			return has && (!hasValue || value == want)
		}, nil
	}}
}

// Not returns a key that selects the objects that lack one of its values. As in Docker, label! thus spares only the
// objects that have all its labels.
func Not[T any](key Key[T]) Key[T] {
	return Parsed(key.Parse, func(obj T, test Test[T]) bool { return !test(obj) })
}
