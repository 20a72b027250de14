package netavark

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const eth0 = `"network_options":{"interface_name":"eth0"`

var requests = []struct{ input, want string }{
	{`"container_name":"a",` + eth0 + `,"aliases":["y","x","y","no name"],"static_ips":["10.0.0.7"]}`,
		"a app [x y] [10.0.0.7]"},
	{`"container_name":"a b",` + eth0 + `,"aliases":null,"static_ips":null,"static_mac":null}`, " app [] []"},
	{eth0 + `},"port_mappings":[{"host_port":1,"container_port":5,"protocol":"tcp,udp","host_ip":"","range":2}]`,
		"[1:5/tcp (host) 2:6/tcp (host) 1:5/udp (host) 2:6/udp (host)]"},
	{eth0 + `},"port_mappings":[{"host_port":1,"container_port":5,"host_ip":"0.0.0.0"}]`, "[1:5/tcp (host) on 0.0.0.0]"},
	{eth0 + `},"port_mappings":[{"host_port":1,"container_port":5,"host_ip":"::"}]`, "[1:5/tcp (host) on ::]"},
	{eth0 + `},"network":{"options":{"network":"other","service":"web"}}`, "other [] [] [] map[swarmnet.service:web]"},
	{eth0 + `,"options":{"service":"db"}},"network":{"options":{"service":"web"}}`, "map[swarmnet.service:db]"},
	{eth0 + `},"network":{"options":{"dns":"127.0.0.11,192.0.2.9"}}`, "[192.0.2.9]"},
	{eth0 + `,"options":{"mtu":"9"}}`, `"mtu" is unknown`},
	{eth0 + `,"static_mac":"00:00:00:00:fe:80:00:00"}`, "not an Ethernet address"},
	{eth0 + `},"port_mappings":[{"host_port":65535,"container_port":5,"range":2}]`, "above 65535"},
	{eth0 + `},"port_mappings":[{"host_port":1,"container_port":1,"range":65535,"protocol":",,"}]`, "too many"},
	{eth0 + `},"port_mappings":[{"host_port":1,"container_port":5,"protocol":"sctp"}]`, "tcp or udp"},
	{`"network_options":{}`, "no interface"},
	{`"network_options":7`, "malformed"},
}

func describe(fields string) string {
	var r request
	if err := read(strings.NewReader(`{"network":{"name":"app"},`+fields+`}`), &r); err != nil {
		return err.Error()
	}
	_ = r.Network.validate()
	s, err := r.spec()
	if err != nil {
		return err.Error()
	}
	att := s.Networks[0]
	return fmt.Sprintln(s.Name, att.Network, att.Aliases, att.Addrs, s.Ports, s.Task.Labels, s.Task.DNS.Servers)
}

func TestRequestsOfPodman(t *testing.T) {
	for _, r := range requests {
		if got := describe(r.input); !strings.Contains(got, r.want) {
			t.Errorf("%s: got %s, want %s", r.input, got, r.want)
		}
	}
}

func FuzzRequest(f *testing.F) {
	for _, r := range requests {
		f.Add(r.input)
	}
	f.Fuzz(func(_ *testing.T, fields string) { describe(fields) })
}

// All of these are refused before the plugin looks for a daemon.
func TestErrorsAreJSON(t *testing.T) {
	for _, tc := range []struct{ args, input, want string }{
		{"", "", "plugin for Podman"},
		{"setup", "{}", "plugin for Podman"},
		{"setup /run/netns/a", "{", "malformed"},
		{"teardown /run/netns/a", "[]", "malformed"},
		{"create", `{"name":"a","options":{"dns":"x"}}`, "not an IP address"},
		{"create", "null", "no name"},
		{"create", `{"name":"a","subnets":[{"subnet":"10.0.0.0/24"}]}`, "--subnet"},
		{"create", `{"name":"a","internal":true}`, "--internal"},
		{"create", `{"name":"a","options":{"mtu":"1"}}`, "network, service, socket"},
	} {
		var out bytes.Buffer
		var got struct{ Error string }
		code := Main(strings.Fields(tc.args), strings.NewReader(tc.input), &out)
		if err := json.Unmarshal(out.Bytes(), &got); err != nil || code != 1 || !strings.Contains(got.Error, tc.want) {
			t.Errorf("%+v: status %d, %s", tc, code, &out)
		}
	}
}
