package dockerspec

import (
	"fmt"
	"hash/crc32"
	"maps"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/model"
)

// An update without a setting's label may come from `docker service update --label-rm`, or from a client that builds
// its spec from a file and has never heard of the setting. The requests look alike. So the absence of a label only
// removes a value that one of Docker's clients has set. The DockerForm has a mark for each such value.

// applyLabels applies the labels that a client has written to the settings of spec, which are still those of old.
func (r *reader) applyLabels(spec *model.ServiceSpec, d swarm.ServiceSpec, old model.ServiceSpec) {
	written, shown := d.Labels, ToDocker(old).Labels
	plainLabels := map[string]string{}
	maps.Copy(plainLabels, spec.Labels)
	for _, s := range settingsOf(spec) {
		text, given := written[s.label]
		shownText, wasShown := shown[s.label]
		// A stored label has no effect. It must not get one from a client that only writes it back, as for scaling.
		storedText, stored := old.Labels[s.label]
		asShown := given == wasShown && text == shownText
		asStored := given && stored && text == storedText
		delete(plainLabels, s.label)
		// What a file leaves out opens nothing. Only a client that has read the spec names its runtime.
		fileLacksPolicy := s.isPolicy && s.isSet() && !given && d.TaskTemplate.Runtime == ""
		switch {
		case fileLacksPolicy:
			r.noteKept(s, old)
		case asShown || asStored:
			if stored {
				plainLabels[s.label] = storedText
			}
		case given:
			if err := s.set(text); err != nil {
				r.refuse("Labels", "label %s: %v", s.label, err)
			}
		case s.isSet() && s.markedIn(old.DockerForm):
			r.check("Labels", s.set(s.unset))
		case s.isSet():
			r.noteKept(s, old)
		}
	}
	spec.Labels = labels(plainLabels)
	for _, text := range Activations(written, *spec, old) {
		r.noteLabels("%s", text)
	}
}

func (r *reader) noteKept(s setting, old model.ServiceSpec) {
	r.noteLabels("service %s keeps its setting %s, although the update lacks this label: %[2]s=%s removes it",
		old.Name, s.label, s.unset)
}

func (r *reader) noteLabels(format string, args ...any) {
	r.notes = append(r.notes, Note{"Labels", fmt.Sprintf(format, args...)})
}

// Activations returns a warning for each written label that had no effect in old, and has one in spec.
func Activations(written map[string]string, spec, old model.ServiceSpec) (warnings []string) {
	before := settingsOf(&old)
	for i, s := range settingsOf(&spec) {
		_, given := written[s.label]
		_, stored := old.Labels[s.label]
		changes := s.text() != before[i].text()
		if given && stored && changes {
			warnings = append(warnings, fmt.Sprintf("label %s had no effect on service %s so far, "+
				"and now takes effect as %s", s.label, spec.Name, s.text()))
		}
	}
	return warnings
}

// mark returns the entry of a form which says that one of Docker's clients has set the present value.
func (s setting) mark() spelling {
	return spelling{Path: "!" + s.label, Ours: crc32.ChecksumIEEE([]byte(s.text())), Written: []byte("true")}
}

func (s setting) markedIn(form string) bool {
	mark := s.mark()
	return slices.ContainsFunc(decodeForm(form), func(sp spelling) bool {
		return sp.Path == mark.Path && sp.Ours == mark.Ours
	})
}

// listing returns the entry of a form which says that a client has written an unlisted label.
func (s setting) listing() spelling { return spelling{Path: "?" + s.label, Written: []byte("true")} }

func (s setting) shownBy(form string) bool {
	lists := func(sp spelling) bool { return sp.Path == s.listing().Path }
	return !s.unlisted || slices.ContainsFunc(decodeForm(form), lists)
}

// marks returns the marks for spec, to which one of Docker's clients has changed old.
func marks(written map[string]string, spec, old model.ServiceSpec) (form []spelling) {
	before := settingsOf(&old)
	for i, s := range settingsOf(&spec) {
		if _, given := written[s.label]; given && s.unlisted {
			form = append(form, s.listing())
		}
		byDocker := s.text() != before[i].text() || s.markedIn(old.DockerForm)
		if s.isSet() && byDocker {
			form = append(form, s.mark())
		}
	}
	return form
}

// withKeptSettings returns the written labels with the settings that spec has kept in spite of them, so that clients
// read what applies.
func withKeptSettings(written map[string]string, spec model.ServiceSpec) map[string]string {
	all := map[string]string{}
	maps.Copy(all, written)
	for _, s := range settingsOf(&spec) {
		_, given := written[s.label]
		_, stored := spec.Labels[s.label]
		applied := given && !stored
		if s.isSet() && !applied && s.shownBy(spec.DockerForm) {
			all[s.label] = s.text()
		}
	}
	return labels(all)
}
