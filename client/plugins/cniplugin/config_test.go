package cniplugin

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

var requests = []struct{ runtime, args, want string }{
	{`{"aliases":{"app":["x"],"other":["y"]}}`, "K8S_POD_NAME=a;IP=10.0.0.7", "a [x] [10.0.0.7] [] map[] []"},
	{`{"portMappings":[{"HostPort":1,"ContainerPort":2,"HostIP":"0.0.0.0"}]}`, "", "[1:2/tcp (host) on 0.0.0.0]"},
	{`{"portMappings":[{"HostPort":1,"ContainerPort":2,"HostIP":"::"}]}`, "", "[1:2/tcp (host) on ::]"},
	{`{"portMappings":[{"HostPort":1,"ContainerPort":2,"Protocol":"UDP","HostIP":""}]}`, "", "[1:2/udp (host)]"},
	{`{"io.kubernetes.cri.pod-annotations":{"swarmnet.service":"web"}}`, "", "map[swarmnet.service:web]"},
	{`{"dns":{"Servers":["127.0.0.11","192.0.2.9"]}}`, "SWARMNET_SERVICE=db", "map[swarmnet.service:db] [192.0.2.9]"},
	{`{"aliases":7}`, "", "not a list"},
	{`{"mac":"00:00:00:00:fe:80:00:00"}`, "", "not an Ethernet address"},
	{`{}`, "IP=here", "not an IP address"},
}

func describe(runtime, args string) string {
	var c config
	if err := json.Unmarshal([]byte(`{"name":"app","runtimeConfig":`+runtime+`}`), &c); err != nil {
		return err.Error()
	}
	s, err := c.spec(args)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintln(s.Name, s.Networks[0].Aliases, s.Networks[0].Addrs, s.Ports, s.Task.Labels, s.Task.DNS.Servers)
}

func TestFormsOfRuntimes(t *testing.T) {
	for _, r := range requests {
		if got := describe(r.runtime, r.args); !strings.Contains(got, r.want) {
			t.Errorf("%s %s: got %s, want %s", r.runtime, r.args, got, r.want)
		}
	}
}

func FuzzConfig(f *testing.F) {
	for _, r := range requests {
		f.Add(r.runtime, r.args)
	}
	f.Fuzz(func(_ *testing.T, runtime, args string) { describe(runtime, args) })
}
