package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/swarmnet/swarmnet/model"
)

func shortID[T ~string](id T, whole bool) string {
	if whole {
		return string(id)
	}
	return model.ShortID(id)
}

// title capitalizes the first letter of a word, as docker does in tables.
func title(s string) string {
	if s == "" {
		return s
	}
	return strings.ToUpper(s[:1]) + s[1:]
}

// ago returns the time since at in docker's form.
func ago(at, now time.Time) string {
	if at.IsZero() {
		return ""
	}
	d := now.Sub(at)
	switch s := int(d.Seconds()); {
	case s < 1:
		return "less than a second ago"
	case s < 60:
		return counted(s, "second") + " ago"
	case s < 3600:
		return counted(s/60, "minute") + " ago"
	case s < 48*3600:
		return counted(s/3600, "hour") + " ago"
	default:
		return counted(s/(24*3600), "day") + " ago"
	}
}

// counted returns a number with its noun, such as "1 note" or "2 notes".
func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func truncate(s string, n int, whole bool) string {
	if r := []rune(s); !whole && len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return s
}

// printable replaces control characters by escapes such as \n and \x1b. So a text stays within its line and column, and
// cannot command a terminal. Invalid UTF-8 becomes U+FFFD.
func printable(s string) string {
	var b strings.Builder
	for _, r := range s {
		if unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp) {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// imageOrProgram returns the image of a task, or else its program.
func imageOrProgram(t model.TaskSpec) string {
	if t.Container != nil || len(t.Command) == 0 {
		return t.Image()
	}
	return t.Command[0]
}
