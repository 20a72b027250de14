package docker

import (
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyASocketOfInitAloneIsAsleep(t *testing.T) {
	const ours, other = "socket:[7]", "socket:[8]"
	for _, tc := range []struct {
		what, init, engine, net string
		want                    bool
	}{
		{"the engine is stopped", ours, "", "self", true},
		{"systemd has started the engine", ours, ours, "self", false},
		{"the engine has made its socket", other, ours, "self", false},
		{"another engine runs", ours, other, "self", true},
		{"an engine in a container has it", ours, ours, "1", true},
	} {
		p := procfs(t.TempDir())
		write := func(name, text string) error { return os.WriteFile(p.path(name), []byte(text), 0o600) }
		for _, dir := range []string{"self/net", "self/ns", "1/fd", "1/ns", "9/fd", "9/ns"} {
			if err := os.MkdirAll(p.path(dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		socket := p.path("docker.sock")
		err := errors.Join(write("docker.sock", ""), write("self/ns/net", ""), write("1/ns/net", ""),
			write("self/net/unix", "Num RefCount Protocol Flags Type St Inode Path\n"+
				"0: 2 0 00010000 0001 01 7 "+socket+"\n"+
				"0: 3 0 00000000 0001 03 8 "+socket+"\n0: 3 0 00010000 0001 01 5\n"),
			os.Symlink(tc.init, p.path("1/fd/3")), os.Symlink(p.path(tc.net, "ns/net"), p.path("9/ns/net")))
		if tc.engine != "" {
			err = errors.Join(err, write("9/comm", "dockerd\n"), os.Symlink(tc.engine, p.path("9/fd/3")))
		}
		if got := p.onlyInitListens(socket); err != nil || got != tc.want {
			t.Errorf("%s: got %t, %v", tc.what, got, err)
		}
	}
}

func TestOthersWithDockersAPIAreNoEngine(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Server", r.URL.Path[1:])
	})}
	go server.Serve(l)
	defer server.Close()
	for name, want := range map[string]error{"swarmnet": errNoEngine, "Libpod/5.8": errNoEngine, "Docker/28.5": nil} {
		if err := newAPI(socket).call(t.Context(), http.MethodGet, "/"+name, nil, nil); !errors.Is(err, want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
