package manual

import (
	"regexp"
	"slices"
	"strings"
)

// Shows reports whether out contains what a page shows. Spacing is ignored, and … stands for any text.
func Shows(shown, out string) bool {
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), "") }
	pattern := strings.ReplaceAll(regexp.QuoteMeta(squeeze(shown)), "…", ".*")
	return regexp.MustCompile(pattern).MatchString(squeeze(out))
}

// warning matches a line with a warning of swarmnet, Docker or Compose.
var warning = regexp.MustCompile(`(?im)^.*(\bwarning:|\blevel=warning\b|\bWARN\[).*$`)

// HiddenWarnings returns the warnings in a command's output that the step does not show. A … may shorten a warning,
// but does not stand for a whole one.
func (s Step) HiddenWarnings(out string) []string {
	shown := warning.FindAllString(s.Shown, -1)
	return slices.DeleteFunc(warning.FindAllString(out, -1), func(printed string) bool {
		return slices.ContainsFunc(shown, func(line string) bool { return Shows(line, printed) })
	})
}
