package errorline

import "strings"

// level is the severity that a program has given to a line.
type level int

const (
	unknown level = iota
	verbose
	routine
	warning
	severe
)

// after returns the level of a line after one more word. The first mark counts, unless a field names the level.
func (l level) after(w word) level {
	switch w.previous {
	case "level", "lvl", "levelname", "log.level", "severity", "s":
		named := max(levelOf(w.lower), levelOfCode(w.text))
		if named != unknown && w.isValue() {
			return named
		}
	}
	named := levelOf(w.lower)
	if l != unknown || named == unknown {
		return l
	}
	bracketed := strings.HasPrefix(w.after, "]")
	column := strings.HasPrefix(w.after, "\t") || w.before == "" && strings.HasPrefix(w.after, ":")
	marked := bracketed || column || w.text == strings.ToUpper(w.text)
	if marked && !w.negated() {
		return named
	}
	return unknown
}

func levelOf(name string) level {
	switch name {
	case "debug", "dbg", "trace", "statement", "detail", "hint": // PostgreSQL adds the last three to an error
		return verbose
	case "info", "inf", "information", "notice", "note", "log":
		return routine
	case "warn", "wrn", "warning":
		return warning
	case "error", "err", "fatal", "panic", "crit", "critical", "alert", "emerg", "severe":
		return severe
	}
	return unknown
}

// levelOfCode knows the numbers of pino and bunyan, and the letters of MongoDB.
func levelOfCode(code string) level {
	switch code {
	case "10", "20":
		return verbose
	case "30", "I":
		return routine
	case "50", "60", "E", "F":
		return severe
	}
	return unknown
}
