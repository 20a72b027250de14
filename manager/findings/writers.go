package findings

import (
	"cmp"

	"github.com/swarmnet/swarmnet/manager/volumeplacement"
	"github.com/swarmnet/swarmnet/model"
)

// secondWriters notes the volumes that several tasks may write to. That is no fault, because many programs allow it.
func (in Input) secondWriters() (out []Finding) {
	all := volumeplacement.WritersIn(in.View)
	for s := range in.View.Shared().Services() {
		if !all.Active(s) {
			continue
		}
		for _, note := range all.Notes(s) {
			out = append(out, ServiceObject(*s).note("writers", note.Found, note.Fix))
		}
	}
	return out
}

// awaitsWriter reports a task that waits for the first writer of its volume.
func awaitsWriter(s model.Service, p model.ServiceProblem) Finding {
	fix := cmp.Or(p.Cause.Advice, "stop "+p.Cause.Subject) // a status from feature level 4 has the advice only in its message
	return ServiceObject(s).wrong("writers", p.Cause.WithoutAdvice(p.Reason), fix)
}
