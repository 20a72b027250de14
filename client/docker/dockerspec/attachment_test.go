package dockerspec

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// An update keeps an address unless it has the option, and then it gets exactly what that says.
func FuzzAddressOption(f *testing.F) {
	for _, text := range []string{"", "10.0.0.9", "fd00::9", "10.0.0.9/24"} {
		f.Add(optionIP, text)
		f.Add(optionIP6, text)
		f.Add("other", text)
	}
	f.Fuzz(func(t *testing.T, option, text string) {
		want := []netip.Addr{netip.MustParseAddr("10.0.0.53")}
		old := model.DefaultServiceSpec()
		old.Name = "dns"
		old.Task.Container = &model.Container{Image: "a"}
		old.Networks = []model.NetworkAttachment{{Network: "app", ChosenAddrs: want}}
		d := ToDocker(old)
		d.TaskTemplate.Networks[0].DriverOpts = map[string]string{option: text}
		got, _, err := FromDocker(d, old)
		switch addr, _ := netip.ParseAddr(text); {
		case option != optionIP && option != optionIP6:
		case text == "":
			want = nil
		case addr.IsValid() && addr.Is4() == (option == optionIP):
			want = []netip.Addr{addr}
		case err == nil:
			t.Fatalf("%s=%q is accepted", option, text)
		default:
			return
		}
		if err != nil || !slices.Equal(got.Networks[0].ChosenAddrs, want) {
			t.Fatalf("%s=%q gives %v and %v, want %v", option, text, got.Networks, err, want)
		}
	})
}
