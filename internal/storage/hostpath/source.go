package hostpath

import (
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// After its files have changed, a source rests for a pause. If they change again meanwhile, it is busy: it has no digest
// until a whole pause has passed without a change. The pause doubles each time, so a busy source causes few reports.
const (
	minPause = 2 * checkEvery
	maxPause = 10 * time.Minute
)

// source is the knowledge about one path. Its zero value has never been examined.
type source struct {
	report model.BindReport
	stamp  stamp

	// These are only for a source that needs a digest. The fingerprint is empty if it is too large.
	listed      bool
	fingerprint string
	busy        bool
	pause       time.Duration
	restsUntil  time.Time
}

// depth says how closely a source is examined.
type depth uint8

const (
	topOnly     depth = iota // its files are listed only if its top directory has changed
	allFiles                 // they are listed, unless the source is busy or too large
	withoutRest              // they are listed in any case, because a decision depends on them
)

// examine returns the source as it is now. It may block on a file system that hangs.
func (s source) examine(path string, compared bool, d depth, records string, mounts mountTable, now time.Time) source {
	was, oldStamp := s.report, s.stamp
	s.stamp = stampOf(path)
	topChanged := s.stamp != oldStamp || was.State == model.BindUnknown
	if topChanged || d == withoutRest {
		s.report = describe(path, s.stamp, records, mounts)
		s.report.Digest = was.Digest
	}
	if !compared || s.report.State != model.BindFilled || s.report.Remote {
		s.report.Digest = ""
		s.listed = false
		return s
	}
	rests := now.Before(s.restsUntil)
	tooLarge := s.listed && s.fingerprint == ""
	switch {
	case d == withoutRest || !s.listed:
	case (s.busy || tooLarge) && rests:
		return s
	case !topChanged && (d == topOnly || tooLarge):
		return s
	}
	return s.relist(path, d == withoutRest, now)
}

// relist brings the digest up to date. With force, even a busy source gets one.
func (s source) relist(path string, force bool, now time.Time) source {
	l, err := list(path)
	fingerprint := ""
	if err == nil {
		defer l.root.Close()
		fingerprint = l.fingerprint()
	}
	changed := !s.listed || fingerprint != s.fingerprint
	if !changed && !s.busy && err == nil {
		return s
	}
	changedAgain := changed && s.listed && (s.busy || now.Before(s.restsUntil))
	s.busy = changedAgain && !force
	s.report.Digest = ""
	if err == nil && !s.busy {
		s.report.Digest = l.digest()
	}
	if s.listed || err != nil { // the first listing is no change
		if now.After(s.restsUntil.Add(maxPause)) {
			s.pause = 0
		}
		s.pause = min(max(2*s.pause, minPause), maxPause)
		s.restsUntil = now.Add(s.pause)
	}
	s.listed = true
	s.fingerprint = fingerprint
	return s
}
