package privateports_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/spec/privateports"
	"github.com/swarmnet/swarmnet/model"
)

// service returns a spec with ports, as the managers store it. 192.0.2.100 is a floating IP.
func service(t *testing.T, published string) model.ServiceSpec {
	floating := model.FloatingAddress{}
	floating.Spec.IPs = []netip.Addr{netip.MustParseAddr("192.0.2.100")}
	marked := privateports.MarkNotFloating(ports(t, published), []model.FloatingAddress{floating})
	return model.ServiceSpec{Name: "db", Ports: marked}
}

// expect checks that the warnings have a text. If that is empty, there must be none.
func expect(t *testing.T, input any, got []privateports.Warning, want string) {
	t.Helper()
	if (len(got) == 0) != (want == "") || !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("%v: got %v, want %q", input, got, want)
	}
}

func TestChangesThatOpenAPortWarn(t *testing.T) {
	const back = "--publish-add published=81,target=80,protocol=tcp,"
	for _, c := range []struct{ current, next, want string }{
		{"@lo", "81:80", "service db now opens port 81:80/tcp on all addresses, not only on 127.0.0.1: " +
			"to undo that, run `swarmnet service update --publish-rm 80/tcp " + back + "ip=127.0.0.1 db`"},
		{"@100.64.0.1,mode=host", "81:80", back + "mode=host,ip=100.64.0.1 db"},
		{"@::1,mode=host", "@::,mode=host", back + "mode=host,ip=::1 db"},
		{"@100.64.0.0/24", "@vpn", "on 100.64.0.0/10, not only on 100.64.0.0/24"},
		{"@lo", "@lo @vpn", "--publish-rm 80/tcp " + back + "ip=127.0.0.1 db"},
		{"@lo", "@192.0.2.100", "on 192.0.2.100, not only"},
		{"@lo", "82:80", "opens port 82:80/tcp"},
		{"target=80,ip=lo", "80", "opens port 80/tcp"},
		{"@lo 82:80 90:90", "81:80 82:80 90:90",
			"--publish-rm 80/tcp --publish-add 82:80/tcp " + back + "ip=127.0.0.1 db"},
		{"published=1000-1999,target=2000-2999,protocol=udp,ip=lo", "1000-1999:2000-2999/udp",
			"--publish-rm 2000-2999/udp --publish-add published=1000-1999,target=2000-2999,protocol=udp,ip=127.0.0.1 db"},

		{"@lo", "@lo", ""},
		{"@lo", "", ""},
		{"81:80", "@vpn", ""},
		{"@vpn", "@lo", ""},
		{"@vpn", "@100.64.0.1,mode=host", ""},
		{"@192.0.2.100", "81:80", ""},
		{"@lo", "@lo 81:80/udp 90:90", ""},
		{"@lo 82:80", "@lo 82:80 83:80", ""},
	} {
		expect(t, c, privateports.OfUpdate(service(t, c.next), service(t, c.current)), c.want)
	}
	onHost := service(t, "")
	onHost.Networks = []model.NetworkAttachment{{Network: model.PredefinedNetworkID(model.DriverHost)}}
	expect(t, "host", privateports.OfUpdate(onHost, service(t, "@lo")), "nothing keeps port 81:80/tcp on 127.0.0.1")
	expect(t, "host", privateports.OfUpdate(onHost, service(t, "81:80")), "")
}
