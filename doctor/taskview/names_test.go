package taskview

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"testing"

	"github.com/swarmnet/swarmnet/internal/linux/rootdir"
	"github.com/swarmnet/swarmnet/model"
)

func TestOnlyNamesOfOtherServicesAreShadowed(t *testing.T) {
	set := model.EmptyAssignmentSet()
	for name, network := range map[string]model.NetworkID{"web": "a", "db": "a", "far": "b"} {
		s := model.Service{Spec: model.ServiceSpec{Name: "shop_" + name}}
		s.Spec.Networks = []model.NetworkAttachment{{Network: network, Aliases: []string{name}}}
		if name == "db" {
			s.VIPs = []model.VIP{{Addr: netip.MustParseAddr("10.0.0.2")}}
		}
		set.Services[model.ServiceID(name)] = s
	}
	task := model.Task{Service: "web", Networks: set.Services["web"].Spec.Networks}
	task.Spec.Hostname = "shop_db.example"
	for _, c := range []struct{ file, text, want string }{
		{"hosts", "10.0.0.9 web far # db\n10.0.0.2 db", "[]"},
		{"hosts", "10.0.0.9 other DB", "[{hosts-entry DB:10.0.0.9 0}]"},
		{"hosts", "10.0.0.9 shop_db.example shop_db", "[{hostname shop_db 0}]"},
		{"resolv.conf", "nameserver 127.0.0.11\nnameserver 192.0.2.9", "[]"},
		{"resolv.conf", "nameserver 192.0.2.9\nnameserver 127.0.0.11", "[{other-resolver 192.0.2.9 0}]"},
	} {
		dir := t.TempDir()
		err := errors.Join(os.Mkdir(dir+"/etc", 0o755), os.WriteFile(dir+"/etc/"+c.file, []byte(c.text), 0o644))
		if got := fmt.Sprint(NamesOf(set).compare(rootdir.Root(dir), task)); err != nil || got != c.want {
			t.Errorf("%q: got %s, %v", c.text, got, err)
		}
	}
}
