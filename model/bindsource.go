package model

import "time"

// BindState describes the source of a bind mount, after following symbolic links.
type BindState uint8

const (
	BindUnknown   BindState = iota // the node cannot tell
	BindMissing                    // the path does not exist
	BindEmpty                      // a directory that is empty, or has only such files as .gitkeep
	BindFilled                     // a file, or any other directory
	BindSpecial                    // a socket, a device or a pipe
	BindUnmounted                  // the file system on which it was is not mounted
)

// Exists reports whether the path is known to exist.
func (s BindState) Exists() bool { return s == BindEmpty || s == BindFilled || s == BindSpecial }

// BindReport is a node's report about the source of a bind mount.
type BindReport struct {
	Path  string
	State BindState
	// Remote is set if it is on a network file system, or would be created on one.
	Remote bool
	// Storage is equal for nodes that run on one kernel and see the same directory, as those of a lab do.
	Storage string
	// Digest covers its names and contents. It is empty if the source is too large, keeps changing, or need not be
	// compared. It would confirm guesses of the contents, so the API never shows it.
	Digest string
	// Chosen is the time at which the node was last chosen for the path's data, by the managers' clock, or zero.
	Chosen time.Time
	// LeftFor names the node for which a user has taken the services of the path away, until this one is chosen again.
	LeftFor string
	// Owner is zero unless it is a directory.
	Owner FolderOwner
}

// FolderOwner has the owner and the mode of a directory, as in stat(2).
type FolderOwner struct{ UID, GID, Mode uint32 }

// Folder is the source of a bind mount that a node must create for a task.
type Folder struct {
	Path  string
	Owner FolderOwner
}

// BindSource is the managers' record of the source of a bind mount on one node.
type BindSource struct {
	ID   string // see BindSourceID
	Meta Meta
	Node NodeID
	BindReport
	// Stranded is set if the node has returned with other files than it had reported, after a writer had started elsewhere.
	Stranded bool
}

// BindSourceID returns the id of a path on a node.
func BindSourceID(path string, node NodeID) string { return path + "@" + string(node) }
