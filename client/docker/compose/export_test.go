package compose

// Origin returns the file or the text of a secret.
func (s Secret) Origin() []any { return []any{s.file, s.text} }

// Row is a key of the table. Its path has * for a name of the user's choice.
type Row struct {
	Path, Use, Note string
	Leaf            bool
	Silent          bool // it is ignored without a word
	NeedsFlag       bool // it is ignored only if the deploy lacks a flag
}

// Rows returns all keys but those of BuildRows.
func Rows() []Row { return rowsOf(topKey()) }

// BuildRows returns the keys below build.
func BuildRows() []Row { return rowsOf(buildKeys()[0]) }

func rowsOf(top key) (rows []Row) {
	var walk func(path string, k key)
	walk = func(path string, k key) {
		for _, sub := range k.keys {
			use := []string{"works", "ignored", "refused"}[sub.use]
			needsFlag := sub.use == passedOver && (sub.inBuild || sub.inPrivileged)
			rows = append(rows, Row{path + sub.name, use, sub.note, len(sub.keys) == 0, sub.harmless, needsFlag})
			if sub.shape == named {
				sub.name += ".*"
			}
			if !sub.inBuild {
				walk(path+sub.name+".", sub)
			}
		}
	}
	walk("", top)
	return rows
}
