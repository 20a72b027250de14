// Package errorline finds the error that a program keeps writing to its log. It is pure.
package errorline

import (
	"slices"
	"strings"
	"time"
)

const (
	// An error repeats if it occurs leastTimes over leastSpan. Lines within one burst count once.
	leastTimes = 3
	leastSpan  = 5 * time.Second
	burst      = time.Second
	// It has stopped after twice its usual interval, within these bounds.
	leastPause, mostPause = 5 * time.Second, time.Minute
	// horizon is the age from which lines are ignored.
	horizon = 3 * mostPause

	mostErrors   = 256  // different ones in a Log
	longestLine  = 2048 // bytes that are examined
	longestQuote = 400  // bytes
)

// Log has the recent errors of one program.
type Log struct {
	now    time.Time
	errors map[string]*series // by pattern
}

// series has the lines of one pattern.
type series struct {
	rank  rank
	text  string // of the last line
	last  time.Time
	times []time.Time
}

// New returns an empty log that is judged at the time now.
func New(now time.Time) *Log { return &Log{now: now, errors: map[string]*series{}} }

// Add takes a line. Lines may come in any order.
func (l *Log) Add(at time.Time, line []byte) {
	if l.now.Sub(at).Abs() > horizon {
		return
	}
	text := withoutColors(string(line[:min(len(line), longestLine)]))
	rank := rankOf(text)
	if rank == healthy {
		return
	}
	key := pattern(text)
	s := l.errors[key]
	if s == nil {
		if len(l.errors) == mostErrors {
			return
		}
		s = &series{rank: rank}
		l.errors[key] = s
	}
	s.times = append(s.times, at)
	if !at.Before(s.last) {
		s.last = at
		s.text = text
	}
}

// HasErrors reports whether any recent line is an error.
func (l *Log) HasErrors() bool { return len(l.errors) > 0 }

// Denied reports whether a recent error is about missing permissions, and has the name of a file.
func (l *Log) Denied(name string) bool {
	for _, s := range l.errors {
		if strings.Contains(s.text, name) && containsAny(strings.ToLower(s.text), denials) {
			return true
		}
	}
	return false
}

// Repeated returns the beginning of the most telling error that still repeats, as valid UTF-8, or "".
func (l *Log) Repeated() string {
	best := &series{}
	for _, s := range l.errors {
		later := s.last.After(best.last) || s.last.Equal(best.last) && s.text < best.text
		better := s.rank > best.rank || s.rank == best.rank && later
		if better && s.repeats(l.now) {
			best = s
		}
	}
	text := strings.TrimSpace(best.text)
	return strings.ToValidUTF8(text[:min(len(text), longestQuote)], "?")
}

// repeats reports whether the series has lasted until now without a pause, and for long enough.
func (s *series) repeats(now time.Time) bool {
	slices.SortFunc(s.times, time.Time.Compare)
	var gaps []time.Duration // between bursts, the newest first
	next := s.last
	for _, at := range slices.Backward(s.times) {
		if gap := next.Sub(at); gap >= burst {
			gaps = append(gaps, gap)
			next = at
		}
	}
	if len(gaps) == 0 {
		return false
	}
	usual := slices.Sorted(slices.Values(gaps))[(len(gaps)-1)/2]
	pause := min(max(2*usual, leastPause), mostPause)
	if now.Sub(s.last) > pause {
		return false
	}
	times := 1
	var span time.Duration
	for _, gap := range gaps {
		if gap > 2*pause { // an earlier outage; the factor allows for a back-off
			break
		}
		times++
		span += gap
	}
	return times >= leastTimes && span >= leastSpan
}
