package parse

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// momentLayouts are the accepted formats of a time. If the zone is missing, it is that of now.
var momentLayouts = []string{time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02T15:04", "2006-01-02Z07:00", "2006-01-02"}

// MomentForms describes the texts that Moment accepts.
const MomentForms = "a time like 2006-01-02T15:04:05Z, seconds since 1970, or a duration before now like 10m"

// Moment parses --since and --until. It accepts a time such as 2006-01-02T15:04:05Z, seconds since 1970 with an
// optional fraction, and a duration before now such as 90s. An empty string gives the zero time.
func Moment(flag, s string, now time.Time) (time.Time, error) {
	if s == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(s); err == nil {
		return now.Add(-d), nil
	}
	for _, layout := range momentLayouts {
		if t, err := time.ParseInLocation(layout, s, now.Location()); err == nil {
			return t, nil
		}
	}
	if whole, fraction, _ := strings.Cut(s, "."); digits(whole) && len(whole) < 12 && (fraction == "" || digits(fraction) && len(fraction) < 10) {
		seconds, err := strconv.ParseInt(whole, 10, 64)
		nanos, err2 := strconv.ParseInt((fraction + "000000000")[:9], 10, 64)
		if err == nil && err2 == nil {
			return time.Unix(seconds, nanos), nil
		}
	}
	return time.Time{}, fmt.Errorf("--%s %q: expected %s", flag, s, MomentForms)
}

func digits(s string) bool {
	return s != "" && strings.Trim(s, "0123456789") == ""
}

// User checks the form of --user: NAME|UID[:GROUP|GID]. Only the node can check whether the user exists.
func User(s string) (string, error) {
	name, group, hasGroup := strings.Cut(s, ":")
	if s != "" && (name == "" || hasGroup && group == "" || strings.ContainsAny(s, " \t\r\n,") || strings.Contains(group, ":")) {
		return "", fmt.Errorf("--user %q: expected NAME or UID, optionally with :GROUP or :GID", s)
	}
	return s, nil
}
