package filling

import (
	"maps"
	"path"
	"slices"
)

// Policy says whose files a volume has after the image has changed.
type Policy uint8

const (
	// Merge takes the image's changes and keeps the task's. It refuses if both have changed a file.
	Merge Policy = iota
	// PreferImage restores all files of the image. Those that a task has added stay.
	PreferImage
	// PreferVolume changes no volume that has files.
	PreferVolume
)

// merge is the three-way comparison of a volume's files with the recorded ones and with a new image.
type merge struct {
	record
	present, next Files
	policy        Policy

	// The results have parents before their children.
	remove, write, conflicts []string
}

// changes reports whether the new image has another content at a path than an image before it.
func (m *merge) changes(p string) bool {
	return m.anyVersion(p, func(f File) bool { return !f.sameContent(m.next[p]) })
}

// untouched reports whether the volume has at a path what an image has left there.
func (m *merge) untouched(p string) bool {
	f := m.present[p]
	if m.anyVersion(p, f.sameContent) || m.isMountPoint(p, f) {
		return true
	}
	// A file whose type changes is removed before its successor is written.
	differs := func(o File) bool { return !o.sameContent(m.Versions[0][p]) }
	return !f.exists() && m.anyVersion(p, differs)
}

// compare sets the results.
func (m *merge) compare() {
	all := Files{}
	for _, files := range slices.Concat(m.Versions, []Files{m.next}) {
		maps.Copy(all, files)
	}
	delete(all, top)
	withOwnFiles := m.dirsWithOwnFiles()
	written := map[string]bool{}
	for _, p := range slices.Sorted(maps.Keys(all)) {
		has, next, parent := m.present[p], m.next[p], path.Dir(p)
		forced := m.policy == PreferImage
		switch {
		case written[parent]: // it comes with its directory
			written[p] = true
		case has.sameContent(next):
			if next.hasContent() && m.followsAccess(p) {
				m.write = append(m.write, p)
			}
		case !m.changes(p) && !forced: // only the task has changed it
		case isDump(p) && has.exists() && !m.untouched(p):
		case !next.exists() && has.isDir() && m.anyVersion(p, File.isDir):
			if !withOwnFiles[p] {
				m.remove = append(m.remove, p)
			}
		case !next.exists() && m.untouched(p):
			m.remove = append(m.remove, p)
		case !next.exists() && forced: // it has become the task's own file
		case forced, m.untouched(p) && m.present[parent].isDir() && !withOwnFiles[p], isDump(p):
			if has.exists() && (has.isDir() || next.isDir()) { // no rename replaces it
				m.remove = append(m.remove, p)
			}
			m.write = append(m.write, p)
			written[p] = true
		default:
			m.conflicts = append(m.conflicts, p)
		}
	}
}

// dirsWithOwnFiles returns the directories below which a task has added or changed something.
func (m *merge) dirsWithOwnFiles() map[string]bool {
	dirs := map[string]bool{}
	for p := range m.present {
		if m.untouched(p) {
			continue
		}
		for dir := path.Dir(p); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	return dirs
}

// followsAccess reports whether a file takes the owner and mode of the new image. It does unless a task has set them.
func (m *merge) followsAccess(p string) bool {
	has := m.present[p]
	return !has.sameAccess(m.next[p]) && m.anyVersion(p, has.sameAccess)
}

// takenOver reports whether tasks have made the whole volume their own, as a database does with the one that its image
// ships. Then no image has a say in it any more.
func (m *merge) takenOver() bool {
	if m.interrupted() {
		return false
	}
	given, changed := 0, 0
	for p, f := range m.Versions[0] {
		if !f.hasContent() {
			continue
		}
		if m.untouched(p) {
			return false
		}
		given++
		if m.present[p].exists() {
			changed++
		}
	}
	if given == 0 { // the tasks began with nothing, so an image may add files beside theirs, but not among them
		return m.conflicts != nil
	}
	return given > 1 || changed == 0 // an edit of the only file is an ordinary conflict
}
