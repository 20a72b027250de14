// Package logkeys keeps the keys of a log record unique. log/slog allows a key twice, but log collectors then drop one
// of the values or the whole record.
package logkeys

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
)

// Unique returns a handler that renames a repeated key: the second "node" becomes "node#2".
func Unique(next slog.Handler) slog.Handler {
	return handler{next, keys{slog.TimeKey, slog.LevelKey, slog.MessageKey}}
}

type handler struct {
	slog.Handler
	used keys // in the innermost group
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	used := slices.Clip(h.used)
	attrs = used.rename(attrs...)
	return handler{h.Handler.WithAttrs(attrs), used}
}

func (h handler) WithGroup(name string) slog.Handler {
	if name == "" {
		return h
	}
	used := slices.Clip(h.used)
	return handler{h.Handler.WithGroup(used.take(name)), nil}
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	used, out := slices.Clip(h.used), slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	for a := range r.Attrs {
		out.AddAttrs(used.rename(a)...)
	}
	return h.Handler.Handle(ctx, out)
}

// keys are the keys of one JSON object.
type keys []string

// take adds a key and returns it, with a number if it was there already.
func (k *keys) take(key string) string {
	name := key
	for n := 2; slices.Contains(*k, name); n++ {
		name = key + "#" + strconv.Itoa(n)
	}
	*k = append(*k, name)
	return name
}

// rename returns the attributes with unique keys.
func (k *keys) rename(attrs ...slog.Attr) (out []slog.Attr) {
	for _, a := range attrs {
		switch v := a.Value.Resolve(); {
		case a.Key == "" && v.Any() == nil: // handlers ignore it
		case v.Kind() != slog.KindGroup:
			out = append(out, slog.Attr{Key: k.take(a.Key), Value: v})
		case a.Key == "": // handlers inline it
			out = append(out, k.rename(v.Group()...)...)
		default:
			out = append(out, slog.GroupAttrs(k.take(a.Key), new(keys).rename(v.Group()...)...))
		}
	}
	return out
}
