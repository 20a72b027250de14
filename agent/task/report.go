package task

import "github.com/swarmnet/swarmnet"

// MustReport reports whether the managers lack a status of t, which has the status that they have stored. last is the
// one that this daemon has reported before, or zero.
func MustReport(t swarmnet.Task, st, last swarmnet.TaskStatus) bool {
	same := st.State == last.State && st.Err == last.Err && st.Message == last.Message && st.Health == last.Health &&
		st.LocalBinds == last.LocalBinds
	// An earlier daemon has reported the state. Within one state, only the health and LocalBinds change, and the
	// message of a task that prepares: an update waits for ReadyMessage.
	known := st.State == t.Status.State && last == (swarmnet.TaskStatus{}) && st.State != swarmnet.TaskPreparing &&
		(!t.Standalone() || st.Health == t.Status.Health) && st.Ailing() == t.Status.Ailing() &&
		st.Unkillable() == t.Status.Unkillable() && st.LocalBinds == t.Status.LocalBinds
	return !same && !known && st.State >= t.Status.State
}
