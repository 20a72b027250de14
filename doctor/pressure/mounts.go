package pressure

import "strconv"

// OfMount returns the words for a symptom of a mount, or nothing for other kinds.
func (s Symptom) OfMount() (found, fix string) {
	at := s.Subject
	switch s.Kind {
	case Covered:
		return "its mount at " + at + " is missing, or covered by another",
			"look for mounts whose targets overlap, including through symlinks such as /var/run"
	case Replaced:
		return "the source of its bind mount at " + at + " was replaced on the host, and it still sees the old one",
			"edit the source in place instead of replacing it, or mount its parent directory"
	case Deleted:
		return "the source of its bind mount at " + at + " was deleted or moved on the host", "restore the source"
	case NotAFile:
		return "its bind mount at " + at + " is an empty directory, although its name suggests a file",
			"replace the source on that node with the file, or use a config"
	case Hiding:
		return "its bind mount at " + at + " is empty, and hides files of the image",
			"fill the source on that node, or use a volume, which gets the image's files"
	case Unreadable:
		return "its user " + s.user() + " cannot read " + at,
			"change the owner or mode of the source; a secret or config takes uid=" + s.user()
	case Unwritable:
		return "its user " + s.user() + " cannot write to " + at,
			"make " + s.user() + " the owner of the source; if the program only reads it, mount it with readonly"
	}
	return "", ""
}

func (s Symptom) user() string { return strconv.FormatUint(s.Amount, 10) }
