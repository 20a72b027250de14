package dockerapi

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/ops"
)

// A request is refused as a bad one, or its spec can be described again.
func FuzzContainerRequest(f *testing.F) {
	f.Add(`{"Image":"a","Cmd":["b"],"Healthcheck":{"Test":["CMD"]},"ExposedPorts":{"80/tcp":{}},"StopTimeout":-1}`)
	f.Add(`{"Image":"a","HostConfig":{"Binds":["v:/v:ro"],"Tmpfs":{"/t":"size=1m"},"Ulimits":[null],"CpuQuota":7,
		"PortBindings":{"80":[{"HostIp":"::","HostPort":"1-2"}]},"Mounts":[{"Type":"tmpfs","Target":"/x"}]}}`)
	f.Add(`{"Image":"a","MacAddress":"02:00:00:00:00:01","NetworkingConfig":{"EndpointsConfig":{"n":null}}}`)
	f.Add(`{"HostConfig":null}`)
	f.Fuzz(func(t *testing.T, body string) {
		var req dockerspec.ContainerRequest
		if _, err := decode([]byte(body), &req); err != nil {
			return
		}
		spec, _, err := dockerspec.SandboxFromDocker(req, container.Config{})
		if err != nil {
			if status, text := describe(err); status != http.StatusBadRequest {
				t.Errorf("status %d: %s", status, text)
			}
			return
		}
		if spec.Task.Image() == "" || len(spec.Task.Command) > 0 {
			t.Errorf("it would run a program of the host: %+v", spec)
		}
		if spec.Validate() == nil {
			config, host := dockerspec.SandboxToDocker(spec, container.Config{})
			if _, err := json.Marshal([]any{config, host}); err != nil {
				t.Error(err)
			}
		}
	})
}

// All input before the keys is passed on, however it is split.
func FuzzDetachKeys(f *testing.F) {
	f.Add("", "a\x10b\x10\x10\x11c", uint8(1))
	f.Add("a,a,ctrl-[", "aaa\x1b", uint8(0))
	f.Add("DEL,x", "no\x7f", uint8(9))
	f.Fuzz(func(t *testing.T, text, input string, size uint8) {
		keys, err := detachKeys(text)
		if err != nil {
			return
		}
		w, got, found := keyWatch{keys: keys}, []byte{}, false
		for part := range slices.Chunk([]byte(input), int(size)+1) {
			var out []byte
			out, found = w.scan(part)
			got = append(got, out...)
			if found {
				break
			}
		}
		if !found {
			got = append(got, w.held...)
		}
		if want, _, has := bytes.Cut([]byte(input), keys); found != has || !bytes.Equal(got, want) {
			t.Errorf("got %q, %t; want %q, %t", got, found, want, has)
		}
	})
}

func TestLoginGoesOnlyToTheRegistryThatIsNamed(t *testing.T) {
	for address, want := range map[string]string{
		"https://r.example/v1/": "r.example", "localhost:5000": "localhost:5000", "nodot": "", "/": "", "a b.c": "",
	} {
		if got, err := registryOf(address); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", address, got, err, want)
		}
	}
}

func TestMissingRoutesGiveTheirReason(t *testing.T) {
	h := Handler(ops.Client{}, Options{})
	for line, want := range map[string]string{
		"GET /containers/c/export": "501 docker exec", "POST /build": "501 builds no images",
		"POST /plugins/pull": "501 no plugins", "GET /plugins/a/b/json": "404 not found",
	} {
		method, path, _ := strings.Cut(line, " ")
		w := httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest(method, "/v1.47"+path, nil))
		if w.Result().Status[:3] != want[:3] || !strings.Contains(w.Body.String(), want[4:]) {
			t.Errorf("%s: got %d %s, want %s", line, w.Code, w.Body, want)
		}
	}
}
