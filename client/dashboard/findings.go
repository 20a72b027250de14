package dashboard

import (
	"context"
	"fmt"
	"slices"
	"time"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

const examineTimeout = 5 * time.Second

// finding is a finding of `swarmnet doctor` that is not "ok".
type finding struct {
	About  string `json:"about"`  // the kind of its object
	Object string `json:"object"` // its id
	Name   string `json:"name"`
	Check  string `json:"check"`
	Wrong  bool   `json:"wrong"` // otherwise it is a note
	Found  string `json:"found"`
	Cure   string `json:"cure"`
	Place  int    `json:"place"` // in doctor's order
}

// findings are the page's only source of problems, so that it cannot disagree with doctor.
type findings struct {
	list    []finding
	missing string // why the managers have given none
}

func (a api) examine(ctx context.Context) findings {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	r, err := a.diagnosis.Examine(ctx, &pb.ExamineRequest{Cached: true})
	out := findings{missing: explain(err)}
	for _, f := range r.GetFindings() {
		if f.GetVerdict() != "ok" {
			out.list = append(out.list, finding{
				About: f.GetKind(), Object: short(f.GetId()), Name: f.GetName(), Check: f.GetCheck(),
				Wrong: f.GetVerdict() == "wrong", Found: f.GetFound(), Cure: f.GetCure(), Place: len(out.list),
			})
		}
	}
	return out
}

func (fs findings) equal(other findings) bool {
	return fs.missing == other.missing && slices.Equal(fs.list, other.list)
}

func (fs findings) addTo(t tables) {
	t.put("doctor", "self", object{"missing": fs.missing})
	for _, f := range fs.list {
		t.put("finding", fmt.Sprint(f.Place), f)
	}
}

// judge returns the state of an object with its findings applied. A word that says more than "all is well" is kept.
// Notes about a node do not mark it, because most hosts have some.
func (fs findings) judge(kind, id string, h health) health {
	worst, word := idle, ""
	for _, f := range fs.list {
		switch {
		case f.About != kind || f.Object != id:
		case f.Wrong:
			worst, word = failed, "faulty"
		case kind != "node" && worst < warning:
			worst, word = warning, "warning"
		}
	}
	switch {
	case worst == failed && h.ifFaulty != "":
		h.state = h.ifFaulty
	case word != "" && h.level == good:
		h.state = word
	case fs.missing != "" && h.state == "healthy":
		h.state = "running"
	}
	h.level = max(h.level, worst)
	return h
}
