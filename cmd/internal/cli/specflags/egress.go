package specflags

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/swarmnet/swarmnet/model"
)

// finishEgress applies --allow-to, --allow-to-rm and --allow-to-add, in this order.
func (d *draft) finishEgress() error {
	if len(d.allowTo)+len(d.allowToAdd)+len(d.allowToRm) == 0 {
		return nil
	}
	s := d.spec
	if len(d.allowTo) > 0 {
		s.AllowTo = d.allowTo
	}
	list, err1 := destinations("allow-to", s.AllowTo)
	add, err2 := destinations("allow-to-add", d.allowToAdd)
	rm, err3 := destinations("allow-to-rm", d.allowToRm)
	s.AllowTo = list
	if err := cmp.Or(err1, err2, err3); err != nil || len(add)+len(rm) == 0 {
		return err
	}
	if !s.HasEgressPolicy() {
		return fmt.Errorf("service %s has no egress policy and may connect anywhere: --allow-to gives it one", s.Name)
	}
	for _, gone := range rm {
		if !slices.Contains(list, gone) {
			return fmt.Errorf("--allow-to-rm %q: the policy has no such destination, see `swarmnet service inspect %s`",
				gone, s.Name)
		}
	}
	rm = append(rm, model.NoDestination)
	list = append(slices.DeleteFunc(list, func(text string) bool { return slices.Contains(rm, text) }), add...)
	var err error
	s.AllowTo, err = model.ParseAllowTo(cmp.Or(strings.Join(list, ","), model.NoDestination))
	return err
}

// destinations returns the values of a flag in their canonical form.
func destinations(flag string, texts []string) ([]string, error) {
	if len(texts) == 0 {
		return nil, nil
	}
	list, err := model.ParseAllowTo(strings.Join(texts, ","))
	switch {
	case err != nil:
		return nil, fmt.Errorf("--%s: %w", flag, err)
	case flag != "allow-to" && (list == nil || list[0] == model.NoDestination):
		return nil, fmt.Errorf("--%s takes addresses and ranges: only --allow-to takes %s", flag, texts[0])
	}
	return list, nil
}
