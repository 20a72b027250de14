package errorline

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
	"unicode/utf8"
)

var now = time.Unix(10000, 0)

// quoted logs a text at some seconds before now. Each @ becomes another number.
func quoted(text string, secondsAgo ...int) string {
	log := New(now)
	for _, ago := range secondsAgo {
		at := now.Add(-time.Duration(ago) * time.Second)
		for line := range strings.Lines(strings.ReplaceAll(text, "@", fmt.Sprint(ago))) {
			at = at.Add(time.Microsecond)
			log.Add(at, []byte(line))
		}
	}
	return log.Repeated()
}

// samples returns the paragraphs of logs.txt. "> " marks the line that is to be quoted, if there is one.
func samples(t testing.TB) []string {
	text, err := os.ReadFile("testdata/logs.txt")
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.ReplaceAll(string(text), `\e`, "\x1b"), "\n\n")
}

func TestTheTellingLineIsQuoted(t *testing.T) {
	for _, sample := range samples(t) {
		before, rest, _ := strings.Cut("\n"+sample, "\n> ")
		want, _, _ := strings.Cut(withoutColors(strings.ReplaceAll(rest, "@", "1")), "\n")
		if got := quoted(before+"\n"+rest, 7, 4, 1); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyAnErrorThatGoesOnIsQuoted(t *testing.T) {
	for name, c := range map[string]struct {
		secondsAgo []int
		want       bool
	}{
		"three times over 5 s":      {[]int{5, 3, 0}, true},
		"twice a minute":            {[]int{85, 55, 25}, true},
		"a back-off":                {[]int{33, 32, 30, 26, 18, 2}, true},
		"twice":                     {[]int{6, 0}, false},
		"too briefly":               {[]int{4, 3, 2, 1, 0}, false},
		"retries that have stopped": {[]int{14, 12, 10, 8, 6}, false},
		"two short outages":         {[]int{42, 41, 40, 2, 1, 0}, false},
	} {
		if got := quoted("ERROR attempt @", c.secondsAgo...); (got != "") != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func FuzzLines(f *testing.F) {
	for _, sample := range samples(f) {
		f.Add(sample)
	}
	f.Add("ERROR \xff" + strings.Repeat("ä", longestLine))
	f.Fuzz(func(t *testing.T, text string) {
		if got := quoted(text, 7, 4, 1); len(got) > longestQuote || !utf8.ValidString(got) {
			t.Errorf("got %q", got)
		}
	})
}
