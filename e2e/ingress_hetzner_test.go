package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/testenv"
)

const routedIP = "198.51.100.5"

// hetznerIPs are the Floating IPs of the mock's project. Their ids count from 1.
var hetznerIPs = []string{routedIP, "2001:db8:0:7::/64", "198.51.100.60", "2001:db8::/64"}

// hetzner is a mock of the calls of https://docs.hetzner.cloud that deploy/hooks/hetzner.sh makes. The id of a server
// is the last byte of its address. An assignment takes effect when its action is read.
type hetzner struct {
	route func(server int) // may be nil

	mu      sync.Mutex
	servers map[int]int // by the id of the IP
	actions []hetznerAction
	runs    map[int]int    // of the hook, by server
	faults  map[int]string // by server
}

type hetznerAction struct{ ip, server int }

func newHetzner() *hetzner {
	return &hetzner{servers: map[int]int{}, runs: map[int]int{}, faults: map[int]string{}}
}

func (h *hetzner) locked(do func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	do()
}

func (h *hetzner) assign(a hetznerAction) {
	h.servers[a.ip] = a.server
	if h.route != nil {
		h.route(a.server)
	}
}

func (h *hetzner) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	type object = map[string]any
	reply := func(status int, body any) {
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body)
	}
	problem := func(code string) object { return object{"code": code, "message": "the mock says " + code} }
	var id int
	is := func(pattern string) bool {
		_, err := fmt.Sscanf(r.Method+" "+r.URL.Path, pattern+"\n", &id)
		return err == nil
	}
	caller := int(netip.MustParseAddrPort(r.RemoteAddr).Addr().As4()[3])
	switch fault := h.faults[caller]; {
	case r.URL.Path == "/metadata/instance-id":
		h.runs[caller]++
		fmt.Fprint(w, caller)
	case r.Header.Get("Authorization") != "Bearer mock-token" || fault == "unauthorized":
		reply(http.StatusUnauthorized, object{"error": problem("unauthorized")})
	case fault == "gateway once":
		delete(h.faults, caller)
		http.Error(w, "<html>", http.StatusBadGateway)
	case fault == "rate_limit_exceeded":
		h.faults[caller] = "gateway once"
		reply(http.StatusTooManyRequests, object{"error": problem(fault)})
	case fault == "gateway":
		http.Error(w, "<html>", http.StatusBadGateway)
	case r.URL.Path == "/v1/floating_ips":
		page, _ := strconv.Atoi(r.FormValue("page")) // each has one IP
		ip := object{"id": page, "ip": hetznerIPs[page-1], "server": nil}
		if server, ok := h.servers[page]; ok {
			ip["server"] = server
		}
		pages := object{"page": page, "next_page": nil}
		if page < len(hetznerIPs) {
			pages["next_page"] = page + 1
		}
		reply(http.StatusOK, object{"floating_ips": []object{ip}, "meta": object{"pagination": pages}})
	case fault == "locked":
		delete(h.faults, caller)
		reply(http.StatusLocked, object{"error": problem(fault)})
	case is("POST /v1/floating_ips/%d/actions/assign"):
		var body struct{ Server int }
		if json.NewDecoder(r.Body).Decode(&body) != nil || r.Header.Get("Content-Type") != "application/json" {
			reply(http.StatusBadRequest, object{"error": problem("json_error")})
			return
		}
		h.actions = append(h.actions, hetznerAction{id, body.Server})
		reply(http.StatusCreated, object{"action": object{"id": len(h.actions), "status": "running", "error": nil}})
	case !is("GET /v1/actions/%d"):
		reply(http.StatusNotFound, object{"error": problem("not_found")})
	case fault == "hang":
		reply(http.StatusOK, object{"action": object{"id": id, "status": "running", "error": nil}})
	case fault == "action_failed":
		reply(http.StatusOK, object{"action": object{"id": id, "status": "error", "error": problem(fault)}})
	default:
		h.assign(h.actions[id-1])
		reply(http.StatusOK, object{"action": object{"id": id, "status": "success", "error": nil}})
	}
}

// hetznerHook returns a program that runs the shipped hook with all its addresses at a mock.
func hetznerHook(t *testing.T, mockURL string) string {
	testenv.NeedsPrograms(t, "curl", "jq")
	dir := t.TempDir()
	shipped, err := filepath.Abs("../deploy/hooks/hetzner.sh")
	if err != nil {
		t.Fatal(err)
	}
	hook := fmt.Sprintf("#!/bin/sh\nexec env -i PATH=%q HCLOUD_TOKEN_FILE=%q/token "+
		"HCLOUD_ENDPOINT=%s/v1 HCLOUD_METADATA=%[3]s/metadata %q \"$@\"\n", os.Getenv("PATH"), dir, mockURL, shipped)
	for name, text := range map[string]string{"hook": hook, "token": "mock-token\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "hook")
}

func TestE2ERoutedHookForHetzner(t *testing.T) {
	slow(t)
	h := newHetzner()
	server := httptest.NewServer(h)
	defer server.Close()
	hook := hetznerHook(t, server.URL)
	for _, step := range []struct {
		fault, ips, failure string
		actions             []hetznerAction
	}{
		{"unauthorized", routedIP, "unauthorized: the mock says unauthorized", nil},
		{"gateway", routedIP, "is not available: status 502", nil},
		{"", "198.51.100.6", "198.51.100.6 is no Floating IP of the token's project", nil},
		{"action_failed", routedIP, "the mock says action_failed", []hetznerAction{{1, 1}}},
		{"locked", routedIP + " 2001:db8::7:0:1", "", []hetznerAction{{1, 1}, {4, 1}}},
		{"", routedIP + " 2001:db8::1", "", nil},
		{"rate_limit_exceeded", "198.51.100.60", "", []hetznerAction{{3, 1}}},
		{"", "2001:db8:0:7:1:2:3:4", "", []hetznerAction{{2, 1}}},
	} {
		h.locked(func() {
			h.faults[1] = step.fault
			h.actions = nil
		})
		args := append([]string{hook, "front"}, strings.Fields(step.ips)...)
		out, err := exec.CommandContext(t.Context(), "sh", args...).CombinedOutput()
		if (err == nil) != (step.failure == "") || !strings.HasSuffix(strings.TrimSpace(string(out)), step.failure) {
			t.Errorf("%+v: %v: %s", step, err, out)
		}
		h.locked(func() {
			pending := slices.ContainsFunc(h.actions, func(a hetznerAction) bool { return h.servers[a.ip] != 1 })
			if !slices.Equal(h.actions, step.actions) || (err == nil && pending) {
				t.Errorf("%+v: the actions are %v, and the servers %v", step, h.actions, h.servers)
			}
		})
	}
}
