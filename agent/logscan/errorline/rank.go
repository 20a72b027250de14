package errorline

import (
	"slices"
	"strings"
)

// rank says how much a line tells about an error.
type rank int

const (
	healthy   rank = iota
	symptom        // a status from 500 on, or a part of a traceback
	failure        // something has failed
	exception      // the line of a traceback that has the message
	cause          // a well-known reason
)

var (
	denials = []string{"permission denied", "eacces", "accessdenied", "not writable"}
	causes  = append([]string{
		"connection refused", "econnrefused", "no route to host", "is unreachable", "connection timed out", "etimedout",
		"i/o timeout", "no such host", "enotfound", "eai_again", "service not known", "in name resolution",
		"could not be resolved", "host not found", "bad address", "no such file", "is a directory", "no space left",
		"read-only file system", "too many open files", "too many connections", "too many clients", "out of memory",
		"cannot allocate memory", "authentication failed", "access denied", "certificate verify failed", "x509: ",
		"operation not permitted", "address already in use", "command not found",
	}, denials...)
	frames = []string{"at ", "File \"", "raise ", "throw ", "During handling of", "The above exception"}
)

func rankOf(line string) rank {
	text := strings.TrimLeft(line, " \t")
	if slices.ContainsFunc(frames, func(start string) bool { return strings.HasPrefix(text, start) }) {
		return healthy
	}
	var (
		found, ofStatus rank
		level           level
		request         bool
		first           = true // only times and numbers have come so far
	)
	for w := range words(text) {
		level = level.after(w)
		found = max(found, w.rank(first))
		first = first && hasDigit(w.text)
		if w.isStatus() {
			// The rest of an access log's line is the client's text.
			request = request || strings.HasPrefix(w.previous, "http/") && strings.HasSuffix(w.before, `" `)
			if w.text[0] == '5' {
				ofStatus = symptom
			}
		}
	}
	switch {
	case request, level == verbose, level == routine && found == healthy:
		return ofStatus
	case containsAny(strings.ToLower(text), causes):
		found = cause
	case level == routine:
		return ofStatus
	case level == severe:
		found = max(found, failure)
	}
	if indented := len(text) < len(line); indented && level == unknown {
		found = min(found, symptom)
	}
	return max(found, ofStatus)
}

// rank returns the rank that a word gives to its line. first is set if the message begins with it.
func (w word) rank(first bool) rank {
	found := healthy
	switch w.lower {
	case "traceback":
		found = symptom
	case "failed", "cannot", "unable", "couldn", "refused", "unhandled", "uncaught":
		found = failure
	case "not", "t", "out":
		if slices.Contains([]string{"could not", "can t", "timed out"}, w.previous+" "+w.lower) {
			found = failure
		}
	case "error", "err", "exception", "fatal", "panic", "failure":
		_, isKey := w.value()
		next, _, _ := strings.Cut(strings.TrimPrefix(w.after, " "), " ")
		sentence := slices.Contains([]string{"in", "on", "while", "occurred", "serving", "connecting"}, next)
		statistic := next == "rate" || next == "rate:" || next == "count" || next == "count:"
		if isKey || sentence || first && !statistic || w.previous == "server" {
			found = failure
		}
	case "denied":
		found = failure
		fallthrough
	case "noauth", "wrongpass", "misconf", "clusterdown": // of Redis
		if w.text == strings.ToUpper(w.text) {
			found = cause
		}
	default:
		class := strings.HasSuffix(w.text, "Error") || strings.HasSuffix(w.text, "Exception") ||
			strings.Contains(w.text, ".errors.") || strings.Contains(w.text, ".exceptions.")
		if class && (first || strings.HasPrefix(w.after, ":")) {
			found = exception
		}
	}
	if found != healthy && w.negated() {
		return healthy
	}
	return found
}

// isStatus reports whether a word is the status of an HTTP response.
func (w word) isStatus() bool {
	if len(w.text) != 3 || strings.Trim(w.text, "0123456789") != "" {
		return false
	}
	keyed := slices.Contains([]string{"status", "statuscode", "status_code", "downstreamstatus"}, w.previous)
	afterPath := strings.HasPrefix(w.previous, "/") && containsAny(w.before, []string{"GET /", "POST /", "PUT /"})
	return keyed || afterPath || strings.HasPrefix(w.previous, "http/")
}
