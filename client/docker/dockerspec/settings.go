package dockerspec

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// setting is a field of a ServiceSpec that Docker's clients read and write as a label.
type setting struct {
	label    string
	unset    string // the value of the label for the zero value of the field
	isPolicy bool
	// unlisted hides the label until a client writes it. Tools such as Ansible take an unexpected label for a change.
	unlisted bool
	text     func() string
	set      func(text string) error
}

// settingsOf returns the settings of s, always in the same order.
func settingsOf(s *model.ServiceSpec) []setting {
	from := newSetting(model.LabelAllowFrom, &s.AllowFrom, parseAllowFrom, formatAllowFrom)
	from.isPolicy = true
	from.unlisted = true
	to := newSetting(model.LabelAllowTo, &s.AllowTo, model.ParseAllowTo, joinOr(model.AnyDestination))
	to.isPolicy = true
	return []setting{
		from,
		to,
		newSetting(model.LabelDrainDelay, &s.DrainDelay, parseDrainDelay, formatDrainDelay),
		newSetting(model.LabelAffinity, &s.Affinity, model.ParseAffinity, model.Affinity.String),
		newSetting(model.LabelPrefer, &s.Prefer, model.ParsePrefer, joinOr("none")),
		newSetting(model.LabelBalance, &s.Balance, model.ParseBalance, model.Balance.String),
	}
}

func newSetting[T any](label string, field *T, parse func(string) (T, error), format func(T) string) setting {
	var zero T
	return setting{
		label: label,
		unset: format(zero),
		text:  func() string { return format(*field) },
		set: func(text string) (err error) {
			*field, err = parse(text)
			return err
		},
	}
}

func (s setting) isSet() bool { return s.text() != s.unset }

// Set gives a field of spec the value that its label would give it. The label must be one of ownlabels.Settings.
func Set(spec *model.ServiceSpec, label, text string) error {
	return settingOf(spec, label).set(text)
}

// SameSetting reports whether two specs mean the same by the field behind a label.
func SameSetting(label string, a, b model.ServiceSpec) bool {
	for _, spec := range []*model.ServiceSpec{&a, &b} { // the order of a policy has no meaning
		spec.AllowFrom = slices.Sorted(slices.Values(spec.AllowFrom))
		spec.AllowTo = slices.Sorted(slices.Values(spec.AllowTo))
	}
	return settingOf(&a, label).text() == settingOf(&b, label).text()
}

func settingOf(spec *model.ServiceSpec, label string) setting {
	all := settingsOf(spec)
	return all[slices.IndexFunc(all, func(s setting) bool { return s.label == label })]
}

// ServiceLabels returns a service's labels as Docker's clients see them: with those that stand for its fields.
func ServiceLabels(spec model.ServiceSpec) map[string]string {
	all := map[string]string{}
	maps.Copy(all, spec.Labels)
	for _, s := range settingsOf(&spec) {
		if s.isSet() && s.shownBy(spec.DockerForm) {
			all[s.label] = s.text()
		}
	}
	return labels(all)
}

func joinOr(empty string) func([]string) string {
	return func(list []string) string {
		if len(list) == 0 {
			return empty
		}
		return strings.Join(list, ",")
	}
}

// anySource is the value of LabelAllowFrom for a service without a policy.
const anySource = "any"

func parseAllowFrom(text string) (list []string, _ error) {
	if strings.TrimSpace(text) == anySource {
		return nil, nil
	}
	for source := range strings.SplitSeq(text, ",") {
		source = strings.TrimSpace(source)
		if _, err := model.ParseSource(source); err != nil {
			return nil, err
		}
		list = append(list, source)
	}
	return list, nil
}

func formatAllowFrom(list []string) string {
	if slices.Equal(list, []string{anySource}) { // a service with that name, whose case does not matter
		return strings.ToUpper(anySource)
	}
	return joinOr(anySource)(list)
}

func parseDrainDelay(text string) (time.Duration, error) {
	if text == "auto" {
		return 0, nil
	}
	delay, err := time.ParseDuration(text)
	if err != nil || delay < 0 {
		return 0, fmt.Errorf("%q is not possible: expected a time such as 20s or 0s, or auto", text)
	}
	return max(delay, model.NoDrainDelay), nil
}

func formatDrainDelay(delay time.Duration) string {
	switch delay {
	case 0:
		return "auto"
	case model.NoDrainDelay:
		return "0s"
	}
	return delay.String()
}
