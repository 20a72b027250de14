package docker

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

// publisher is a node that records the ports that it is asked to publish.
type publisher struct {
	Node
	ports *[]model.PortSpec
}

func (p publisher) Publish(_ context.Context, _ string, ports []model.PortSpec) error {
	*p.ports = ports
	return nil
}

func TestWildcardAddressPublishesOneFamily(t *testing.T) {
	const body = `{"Options":{"com.docker.network.portmap":[{"Proto":6,"Port":80,"HostPort":1,"HostIP":""},
		{"Proto":6,"Port":80,"HostPort":2,"HostIP":"0.0.0.0"},{"Proto":6,"Port":80,"HostPort":3,"HostIP":"::"}]}}`
	var got []model.PortSpec
	w := httptest.NewRecorder()
	request := httptest.NewRequest(http.MethodPost, "/NetworkDriver.ProgramExternalConnectivity", strings.NewReader(body))
	newDriver(publisher{ports: &got}).ServeHTTP(w, request)
	if want := "[1:80/tcp (host) 2:80/tcp (host) on 0.0.0.0 3:80/tcp (host) on ::]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s: %s", got, want, w.Body)
	}
}
