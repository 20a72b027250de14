package dockerapi

import (
	"encoding/json"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/client/parse"
)

// filters are the values of each key in the query's filters. An object must match all keys.
type filters map[string][]string

// filters reads the query's filters, and refuses other keys than the known ones.
func (c *call) filters(known ...string) (filters, error) {
	return parseFilters(c.query("filters"), known)
}

// parseFilters reads {"KEY":{"VALUE":true}}, and the older {"KEY":["VALUE"]}.
func parseFilters(text string, known []string) (filters, error) {
	var raw map[string]json.RawMessage
	if text != "" && json.Unmarshal([]byte(text), &raw) != nil {
		return nil, invalid("invalid filter: %q is not a JSON object", text)
	}
	f := filters{}
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		if !slices.Contains(known, key) {
			return nil, invalid("invalid filter '%s': there are %s", key, strings.Join(known, ", "))
		}
		var list []string
		if json.Unmarshal(raw[key], &list) != nil {
			var set map[string]bool
			if json.Unmarshal(raw[key], &set) != nil {
				return nil, invalid("invalid filter '%s': its values must be a list or a set of strings", key)
			}
			list = slices.Sorted(maps.Keys(set))
		}
		if len(list) > 0 {
			f[key] = list
		}
	}
	return f, nil
}

// match reports whether the values of a key match, by the rules of ops.MatchFilter.
func (f filters) match(key string, match func(value string) bool) bool {
	return ops.MatchFilter(key, f[key], match)
}

// is reports whether a key is absent, or has one of the texts.
func (f filters) is(key string, texts ...string) bool {
	return f.match(key, func(v string) bool { return slices.Contains(texts, v) })
}

// begins reports whether a key is absent, or text begins with one of its values.
func (f filters) begins(key, text string) bool {
	return f.match(key, func(v string) bool { return strings.HasPrefix(text, v) })
}

// labels reports whether the labels have all values of a key, which are NAME or NAME=VALUE.
func (f filters) labels(key string, labels map[string]string) bool {
	return f.match(key, func(v string) bool { return ops.HasLabel(labels, v) })
}

// matches reports whether a filter's value is a part of a name, as text or as a regular expression.
func matches(value, name string) bool {
	found, _ := regexp.MatchString(value, name)
	return found || strings.Contains(name, value)
}

// until returns the time of the key until, which is a date, a number of seconds since 1970, or an age. If the key is
// absent, it returns now.
func (f filters) until(now time.Time) (time.Time, error) {
	if len(f["until"]) == 0 {
		return now, nil
	}
	t, err := parse.Moment("until", f["until"][0], now)
	if err != nil || t.IsZero() || len(f["until"]) > 1 {
		return t, invalid("invalid filter 'until': expected one time or age, such as 24h")
	}
	return t, nil
}
