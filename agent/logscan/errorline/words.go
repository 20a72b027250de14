package errorline

import (
	"iter"
	"regexp"
	"slices"
	"strings"
	"sync"
)

var colors = regexp.MustCompile("\x1b\\[[0-9;]*m")

func withoutColors(line string) string {
	if !strings.Contains(line, "\x1b") {
		return line
	}
	return colors.ReplaceAllString(line, "")
}

// word is a word of a line, with its surroundings. A path or a name such as error.log is one word.
type word struct {
	text, lower   string
	previous      string // the word before it, in lower case
	before, after string // the rest of the line
}

func inWord(c byte) bool {
	letter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c >= 0x80
	return letter || '0' <= c && c <= '9' || c == '_' || c == '/' || c == '.' || c == '-'
}

func words(line string) iter.Seq[word] {
	return func(yield func(word) bool) {
		previous := ""
		for end := 0; end < len(line); end++ {
			start := end
			for end < len(line) && inWord(line[end]) {
				end++
			}
			text := strings.TrimPrefix(strings.TrimRight(line[start:end], ".-"), "-") // Redis answers with -ERR
			if text == "" {
				continue
			}
			w := word{text, strings.ToLower(text), previous, line[:start], line[end:]}
			if !yield(w) {
				return
			}
			previous = w.lower
		}
	}
}

// isValue reports whether the previous word is the key of w, as in JSON or logfmt.
func (w word) isValue() bool {
	before := strings.TrimRight(w.before, `"' `)
	return strings.HasSuffix(before, "=") || strings.HasSuffix(before, ":")
}

// value returns the text behind w, if w is a key.
func (w word) value() (text string, isKey bool) {
	after := strings.TrimLeft(w.after, `"'`)
	if !strings.HasPrefix(after, "=") && !strings.HasPrefix(after, ":") {
		return "", false
	}
	if strings.HasPrefix(after, "= ") {
		return `""`, true
	}
	return strings.TrimSpace(after[1:]), true
}

var emptyValue = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^("?(0|0\.0+|null|nil|<nil>|[nN]one|[fF]alse|-)|""|''|\[\]|\{\})($|[\s,;}")%])`)
})

// negated reports whether w says that there is no error, as in "0 failed" and "error=nil".
func (w word) negated() bool {
	counted := w.previous == "0" && strings.HasSuffix(" "+w.before, " 0 ")
	value, _ := w.value()
	blank := strings.TrimSpace(w.after) == "="
	return counted || blank || w.previous == "no" || w.previous == "without" || emptyValue().MatchString(value)
}

// pattern returns a line without its times, numbers and ids.
func pattern(line string) string {
	line, _, _ = strings.Cut(line, ", client: ") // nginx appends the request
	var b strings.Builder
	for w := range words(line) {
		hexadecimal := len(w.text) >= 4 && strings.Trim(w.lower, "abcdef-") == ""
		id := strings.HasSuffix(w.previous, "id") && w.isValue()
		if !hasDigit(w.text) && !hexadecimal && !id {
			b.WriteString(w.text)
			b.WriteByte(' ')
		}
	}
	return b.String()
}

func hasDigit(s string) bool { return strings.ContainsAny(s, "0123456789") }

func containsAny(s string, parts []string) bool {
	return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(s, part) })
}
