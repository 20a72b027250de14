package secrets

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"text/template"
)

// textFuncs returns Docker's join, and replaces the predefined functions that make texts. Each estimates its result
// before it allocates that. Escaping makes a result at most six times as long as its estimate.
func (m *meter) textFuncs() template.FuncMap {
	funcs := template.FuncMap{
		"join": func(separator string, texts ...string) (string, error) {
			size := -float64(len(separator))
			for _, s := range texts {
				size += float64(len(separator) + len(s))
			}
			return m.produce(max(size, 0), func() string { return strings.Join(texts, separator) })
		},
		"printf": func(format string, args ...any) (string, error) {
			_ = m.spend(strings.Count(format, "%"), 0) // produce returns the error
			return m.produce(m.measure(args).formatted(format), func() string { return fmt.Sprintf(format, args...) })
		},
	}
	for name, f := range map[string]func(...any) string{
		"print": fmt.Sprint, "println": fmt.Sprintln,
		"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	} {
		funcs[name] = func(args ...any) (string, error) {
			return m.produce(m.measure(args).sum, func() string { return f(args...) })
		}
	}
	return funcs
}

// produce returns the result of f, if there is room for its estimated size.
func (m *meter) produce(size float64, f func() string) (string, error) {
	if m.require(size <= maxResult, errTexts) != nil || m.spend(0, int(size)) != nil {
		return "", m.exceeded
	}
	text := f()
	return text, m.spend(0, max(len(text)-int(size), 0))
}

// arguments describes the arguments of a function. It has floats, because their products may not fit into an integer.
type arguments struct {
	sum, longest float64 // bytes
	elements     float64 // the most values in one argument; a width applies to each
	number       float64 // the largest integer, which may serve as a width
}

func (m *meter) measure(args []any) arguments {
	a := arguments{elements: 1}
	for _, arg := range args {
		size := 64 // of a number
		switch v := reflect.ValueOf(arg); {
		case m.exceeded != nil:
			return a
		case v.Kind() == reflect.String:
			size = v.Len()
		case v.CanInt():
			a.number = max(a.number, math.Abs(float64(v.Int())))
		case v.CanUint():
			a.number = max(a.number, float64(v.Uint()))
		case v.Kind() == reflect.Struct, v.Kind() == reflect.Map:
			size = len(fmt.Sprint(arg))
			a.elements = max(a.elements, float64(size))
			_ = m.spend(size, 0)
		}
		a.sum += float64(size)
		a.longest = max(a.longest, float64(size))
	}
	return a
}

// formatted estimates the size of the result of printf.
func (a arguments) formatted(format string) float64 {
	size, repeats := a.sum+float64(len(format)), false
	_, verbs, _ := strings.Cut(format, "%")
	for verb := range strings.SplitSeq(verbs, "%") {
		flags := verb[:len(verb)-len(strings.TrimLeft(verb, "+-# .*[]0123456789"))]
		width := float64(strings.Count(flags, "*")) * a.number
		for digits := range strings.FieldsFuncSeq(flags, func(c rune) bool { return c < '0' || c > '9' }) {
			n, _ := strconv.ParseFloat(digits, 64) // infinite if it is too large
			width += n
		}
		size += width * a.elements
		repeats = repeats || strings.Contains(flags, "[") // after an index, arguments may be used again
		if repeats {
			size += a.longest
		}
	}
	return size
}
