package docker

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

// oneAddress is a node that always reserves the same address.
type oneAddress struct{ Node }

func (oneAddress) Reserve(context.Context, model.NetworkAttachment) (model.Endpoint, error) {
	return model.Endpoint{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}, nil
}

func (oneAddress) Publish(context.Context, string, []model.PortSpec) error { return nil }

func FuzzDriverAlwaysAnswers(f *testing.F) {
	f.Add(`{"PoolID":"n/10.0.0.0/24","Interface":{"Address":"10.0.0.2/24","MacAddress":"00:00:00:00:fe:80:00:00"}}`)
	f.Add(`{"Options":{"com.docker.network.portmap":[{"Proto":132,"HostIP":""}]}}`)
	f.Add(`{"Pool":"x"`)
	f.Fuzz(func(t *testing.T, body string) {
		d := newDriver(oneAddress{})
		for _, method := range []string{"IpamDriver.RequestPool", "IpamDriver.RequestAddress",
			"NetworkDriver.CreateNetwork", "NetworkDriver.CreateEndpoint", "NetworkDriver.ProgramExternalConnectivity"} {
			w := httptest.NewRecorder()
			d.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/"+method, strings.NewReader(body)))
			if !json.Valid(w.Body.Bytes()) {
				t.Errorf("%s: %q", method, w.Body)
			}
		}
	})
}

func TestOnlyMissedRestartsAreMadeUp(t *testing.T) {
	const away = `plugin "swarmnet" not found`
	for _, tc := range []struct {
		policy, err string
		want        bool
	}{
		{"always", away, true},
		{"unless-stopped", "remote: swarmnet: no manager answers", true},
		{"no", away, false},
		{"always", "", false},
		{"always", `exec: "swarmnet": executable file not found`, false},
	} {
		var c inspection
		c.HostConfig.RestartPolicy.Name, c.State.Error, c.State.StartedAt = tc.policy, tc.err, time.Unix(1, 0)
		if c.missedRestart() != tc.want {
			t.Errorf("%+v", tc)
		}
	}
}
