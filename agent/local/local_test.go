package local

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/model"
)

var t0 = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func env() Env {
	return Env{Now: t0, Routes: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("192.0.2.0/24")}, Links: []string{"lo", "eth0"}}
}

func prefix(s string) netip.Prefix { return netip.MustParsePrefix(s) }
func addr(s string) netip.Addr     { return netip.MustParseAddr(s) }

// world is a state with short methods for its operations.
type world struct {
	*testing.T
	State
	env Env
	n   int
}

// New returns the state of a new node, which only has the predefined networks.
func New(env Env) State {
	s := State{Networks: map[model.NetworkID]Network{}, Sandboxes: map[model.TaskID]Sandbox{}}
	return s.Predefine(env)
}

func newWorld(t *testing.T) *world { return &world{T: t, State: New(env()), env: env()} }

func (w *world) network(name, subnet string, more ...func(*model.NetworkSpec)) Network {
	w.Helper()
	spec := model.NetworkSpec{Name: name, Driver: model.DriverBridge}
	if subnet != "" {
		spec.IPAM = []model.IPAMConfig{{Subnet: prefix(subnet)}}
	}
	for _, f := range more {
		f(&spec)
	}
	s, n, err := w.CreateNetwork(model.NetworkID("net-"+name), spec, w.env)
	if err != nil {
		w.Fatal(err)
	}
	w.State = s
	return n
}

func (w *world) create(name string, spec model.SandboxSpec) (Sandbox, error) {
	spec.Name = name
	if spec.Task.Command == nil {
		spec.Task.Command = []string{"sleep", "60"}
	}
	w.n++
	s, sb, err := w.CreateSandbox(model.TaskID("id-"+name), spec, w.env)
	if err == nil {
		w.State = s
	}
	return sb, err
}

func (w *world) run(name string, spec model.SandboxSpec) Sandbox {
	w.Helper()
	if spec.Task.Restart == (model.RestartPolicy{}) {
		spec.Task.Restart.Condition = model.RestartNone
	}
	sb, err := w.create(name, spec)
	if err == nil {
		w.State, sb, err = w.Start(name, w.env)
	}
	if err != nil {
		w.Fatal(err)
	}
	w.report(name, model.TaskStatus{State: model.TaskRunning})
	return w.Sandboxes[sb.ID]
}

// tryRun returns the error of creating and starting a sandbox, and changes nothing.
func (w world) tryRun(name string, spec model.SandboxSpec) error {
	_, err := w.create(name, spec)
	if err == nil {
		_, _, err = w.Start(name, w.env)
	}
	return err
}

func (w *world) report(name string, st model.TaskStatus) Sandbox {
	w.Helper()
	sb, err := w.Sandbox(name)
	if err != nil {
		w.Fatal(err)
	}
	w.State = w.Report(sb.ID, sb.Run, st, w.env.Now)
	return w.Sandboxes[sb.ID]
}

func (w *world) remove(name string) {
	w.Helper()
	s, sb, err := w.RemoveSandbox(name, true)
	if err != nil {
		w.Fatal(err)
	}
	w.State = s.Gone(sb.ID)
}

func (w *world) refused(err error, kind Kind, words ...string) {
	w.Helper()
	r, ok := err.(*Refusal)
	if !ok || r.Kind != kind {
		w.Errorf("%v is not refused in the right way", err)
		return
	}
	for _, word := range words {
		if !strings.Contains(r.Text, word) || strings.Contains(r.Text, "\n") {
			w.Errorf("%q does not say %q in one line", r.Text, word)
		}
	}
}

func on(nets ...string) model.SandboxSpec {
	var spec model.SandboxSpec
	for _, n := range nets {
		spec.Networks = append(spec.Networks, model.NetworkAttachment{Network: model.NetworkID(n)})
	}
	return spec
}

func addrOf(sb Sandbox) string { return sb.Endpoints[0].Addrs[0].String() }

func TestPredefinedNetworks(t *testing.T) {
	w := newWorld(t)
	var names []string
	for _, n := range w.SortedNetworks() {
		names = append(names, n.Spec.Name+"/"+n.Spec.Driver)
		_, err := w.RemoveNetwork(n.Spec.Name)
		w.refused(err, Refused, n.Spec.Name, "predefined")
	}
	if got := strings.Join(names, " "); got != "bridge/bridge host/host none/none" {
		t.Errorf("predefined: %s", got)
	}
	if b, _ := w.Network("bridge"); b.Subnets[0].Prefix != prefix("172.29.0.0/16") {
		t.Errorf("the bridge is %s", b)
	}
	e := env()
	e.Routes = append(e.Routes, prefix("172.29.7.0/24"))
	if b, _ := New(e).Network("bridge"); b.Subnets[0].Prefix.Overlaps(prefix("172.29.7.0/24")) {
		t.Errorf("the bridge %s is on a route of the host", b)
	}
}

func TestOverlayNeedsACluster(t *testing.T) {
	w := newWorld(t)
	_, _, err := w.CreateNetwork("x", model.NetworkSpec{Name: "app", Driver: model.DriverOverlay}, w.env)
	w.refused(err, Refused, "cluster init", "cluster join")
}

func TestNameTaken(t *testing.T) {
	w := newWorld(t)
	w.network("a", "")
	w.env.Cluster = []model.Network{{ID: "c", Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay}}}
	for _, name := range []string{"a", "app"} {
		_, _, err := w.CreateNetwork("x", model.NetworkSpec{Name: name}, w.env)
		w.refused(err, Exists, name, "taken")
	}
}

func TestSubnets(t *testing.T) {
	w := newWorld(t)
	w.network("a", "10.7.0.0/24")
	for _, c := range []struct {
		ipam model.IPAMConfig
		kind Kind
		says []string
	}{
		{model.IPAMConfig{Subnet: prefix("10.8.0.1/24")}, Invalid, []string{"host bits", "10.8.0.0/24"}},
		{model.IPAMConfig{Subnet: prefix("10.8.0.0/24"), Gateway: addr("10.9.0.1")}, Invalid, []string{"gateway 10.9.0.1", "outside"}},
		{model.IPAMConfig{Subnet: prefix("10.8.0.0/24"), Range: prefix("10.9.0.0/25")}, Invalid, []string{"10.9.0.0/25", "outside"}},
		{model.IPAMConfig{Subnet: prefix("10.8.0.0/24"), Aux: map[string]netip.Addr{"nas": addr("10.9.0.1")}}, Invalid, []string{"nas", "outside"}},
		{model.IPAMConfig{Subnet: prefix("10.7.0.128/25")}, Refused, []string{"10.7.0.0/24", "network a"}},
		{model.IPAMConfig{Subnet: prefix("192.0.2.128/25")}, Refused, []string{"route to 192.0.2.0/24"}},
	} {
		_, _, err := w.CreateNetwork("x", model.NetworkSpec{Name: "b", IPAM: []model.IPAMConfig{c.ipam}}, w.env)
		w.refused(err, c.kind, c.says...)
	}
}

func TestAddressRangeAndOrder(t *testing.T) {
	w := newWorld(t)
	w.network("a", "10.7.0.0/24", func(s *model.NetworkSpec) {
		s.IPAM[0].Range = prefix("10.7.0.16/29")
		s.IPAM[0].Aux = map[string]netip.Addr{"nas": addr("10.7.0.18")}
	})
	var got []string
	for _, name := range []string{"s1", "s2", "s3"} {
		got = append(got, addrOf(w.run(name, on("a"))))
	}
	w.remove("s2")
	w.remove("s1")
	for _, name := range []string{"s4", "s5", "s6", "s7", "s8", "s9"} {
		got = append(got, addrOf(w.run(name, on("a"))))
	}
	want := "10.7.0.16/24 10.7.0.17/24 10.7.0.19/24 10.7.0.20/24 10.7.0.21/24 10.7.0.22/24 10.7.0.23/24 10.7.0.17/24 10.7.0.16/24"
	if s := strings.Join(got, " "); s != want {
		t.Errorf("given out: %s\nwant:      %s", s, want)
	}
	err := w.tryRun("s10", on("a"))
	w.refused(err, Refused, "no free address", "network a")
}

func TestRemoveInUse(t *testing.T) {
	w := newWorld(t)
	w.network("a", "")
	w.run("web", on("a"))
	w.run("db", on("a"))
	_, err := w.RemoveNetwork("a")
	w.refused(err, Refused, "db, web")
	w.remove("web")
	w.remove("db")
	if _, err := w.RemoveNetwork("a"); err != nil {
		t.Error(err)
	}
}

func TestHostNetwork(t *testing.T) {
	w := newWorld(t)
	w.network("a", "")
	sb := w.run("web", on("host"))
	if sb.Spec.Mode != model.ModeHost || len(sb.Endpoints) != 0 {
		t.Errorf("%+v", sb)
	}
	_, _, err := w.Connect("web", model.NetworkAttachment{Network: "a"}, w.env)
	w.refused(err, Refused, "web", "host")
	w.run("other", on("a"))
	_, _, err = w.Connect("other", model.NetworkAttachment{Network: "host"}, w.env)
	w.refused(err, Refused, "host")
	_, err = w.create("x", model.SandboxSpec{Mode: model.ModeHost, Ports: []model.PortSpec{{Target: 80, Mode: model.PublishHost}}})
	w.refused(err, Invalid, "published port")
}

func TestNoneNetwork(t *testing.T) {
	w := newWorld(t)
	w.network("a", "10.7.0.0/24")
	if sb := w.run("web", on("none")); len(sb.Endpoints) != 0 || sb.Spec.Mode != model.ModeNone {
		t.Errorf("%+v", sb)
	}
	s, sb, err := w.Connect("web", model.NetworkAttachment{Network: "a"}, w.env)
	if err != nil || addrOf(sb) != "10.7.0.2/24" || !sb.Endpoints[0].DefaultRoute {
		t.Fatalf("%v %+v", err, sb)
	}
	w.State = s
	if f := w.Fragment(t0); f.Stacks["id-web"].Interfaces["net-a"] != "eth0" || len(f.Endpoints) != 1 {
		t.Errorf("%+v", f)
	}
}

func TestMacvlanParent(t *testing.T) {
	w := newWorld(t)
	make := func(parent string) error {
		_, _, err := w.CreateNetwork("x", model.NetworkSpec{
			Name: "m", Driver: model.DriverMacvlan, Options: map[string]string{"parent": parent},
			IPAM: []model.IPAMConfig{{Subnet: prefix("192.0.2.0/24"), Range: prefix("192.0.2.64/27")}},
		}, w.env)
		return err
	}
	w.refused(make("eth7"), Refused, "eth7")
	w.refused(make("eth7.50"), Refused, "eth7.50")
	w.refused(make("eth0.5000"), Invalid, "1 to 4094")
	w.refused(make(""), Invalid, "parent=")
	for _, ok := range []string{"eth0", "eth0.50"} {
		if err := make(ok); err != nil {
			t.Error(err)
		}
	}
}

func TestDefaultRoutes(t *testing.T) {
	w := newWorld(t)
	w.network("beta", "")
	w.network("alpha", "")
	w.network("closed", "", func(s *model.NetworkSpec) { s.Internal = true })
	routed := func(sb Sandbox) string {
		for _, ep := range sb.Endpoints {
			if ep.DefaultRoute {
				return string(ep.Network)
			}
		}
		return ""
	}
	if got := routed(w.run("a", on("closed", "beta", "alpha"))); got != "net-alpha" {
		t.Errorf("the default route is by %s", got)
	}
	spec := on("alpha", "beta")
	spec.Networks[1].GatewayPriority = 1
	if got := routed(w.run("b", spec)); got != "net-beta" {
		t.Errorf("the default route is by %s", got)
	}
	if got := routed(w.run("c", on("closed"))); got != "" {
		t.Errorf("an internal network has the default route")
	}
	_, _, err := w.Connect("a", model.NetworkAttachment{Network: "beta"}, w.env)
	w.refused(err, Exists, "a", "beta")
}

func TestInterfacesStay(t *testing.T) {
	w := newWorld(t)
	w.network("a", "")
	w.network("b", "")
	w.run("web", on("a", "b"))
	step := func(s State, _ Sandbox, err error) map[model.NetworkID]string {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		w.State = s
		return s.Sandboxes["id-web"].Interfaces
	}
	if got := step(w.Disconnect("web", "a", w.env)); len(got) != 1 || got["net-b"] != "eth1" {
		t.Errorf("after the disconnect: %v", got)
	}
	if got := step(w.Connect("web", model.NetworkAttachment{Network: "bridge"}, w.env)); got["net-b"] != "eth1" || got[model.PredefinedNetworkID("bridge")] != "eth0" {
		t.Errorf("after the connect: %v", got)
	}
	_, _, err := w.Disconnect("web", "a", w.env)
	w.refused(err, Refused, "web", "not on network a")
}

// TestForceDisconnect shows that a sandbox can leave a network of a cluster that its node is no longer in.
func TestForceDisconnect(t *testing.T) {
	w := newWorld(t)
	w.network("a", "")
	w.env.Cluster = []model.Network{{ID: "gone", Spec: model.NetworkSpec{Name: "app", Driver: model.DriverOverlay, Attachable: true}}}
	w.run("web", on("a", "app"))
	w.env.Cluster = nil
	_, _, err := w.Disconnect("web", "gone", w.env)
	w.refused(err, NotFound, "gone")
	_, _, err = w.ForceDisconnect("web", "other", w.env)
	w.refused(err, NotFound, "other")
	for _, ref := range []string{"gone", "a"} {
		next, _, err := w.ForceDisconnect("web", ref, w.env)
		if err != nil {
			t.Fatal(err)
		}
		w.State = next
	}
	if got := w.Sandboxes["id-web"]; len(got.Spec.Networks)+len(got.Interfaces) != 0 {
		t.Errorf("it still has %+v and %v", got.Spec.Networks, got.Interfaces)
	}
}

func TestFixedAddresses(t *testing.T) {
	w := newWorld(t)
	w.network("a", "10.7.0.0/24")
	at := func(a string) model.SandboxSpec {
		spec := on("a")
		spec.Networks[0].Addrs = []netip.Addr{addr(a)}
		return spec
	}
	w.run("web", at("10.7.0.9"))
	for a, says := range map[string]string{"10.9.0.1": "outside network a", "10.7.0.1": "gateway", "10.7.0.9": "container web", "10.7.0.255": "broadcast"} {
		kind := Refused
		if a == "10.9.0.1" {
			kind = Invalid
		}
		err := w.tryRun("x", at(a))
		w.refused(err, kind, a, says)
	}
	if len(w.Sandboxes) != 1 {
		t.Error("something is left of what was refused")
	}
	dynamic := addrOf(w.run("db", on("a")))
	w.env.Now = t0.Add(time.Minute)
	s, _, err := w.Stop("db", "", -1)
	if err != nil {
		t.Fatal(err)
	}
	w.State = s
	w.report("db", model.TaskStatus{State: model.TaskShutdown})
	w.run("other", on("a"))
	if w.State, _, err = w.Start("db", w.env); err != nil || addrOf(w.Sandboxes["id-db"]) != dynamic {
		t.Errorf("%v, the address was %s and is %s", err, dynamic, addrOf(w.Sandboxes["id-db"]))
	}
}

func TestSharedStack(t *testing.T) {
	w := newWorld(t)
	w.run("owner", on("bridge"))
	shared := func() model.SandboxSpec {
		return model.SandboxSpec{Mode: model.ModeShared, SharedWith: "owner"}
	}
	for says, spec := range map[string]func(*model.SandboxSpec){
		"published port": func(s *model.SandboxSpec) { s.Ports = []model.PortSpec{{Target: 80, Mode: model.PublishHost}} },
		"resolver":       func(s *model.SandboxSpec) { s.Task.DNS.Search = []string{"example"} },
		"host name":      func(s *model.SandboxSpec) { s.Task.Hostname = "x" },
		"network": func(s *model.SandboxSpec) {
			s.Networks = []model.NetworkAttachment{{Network: "bridge", Aliases: []string{"y"}}}
		},
	} {
		s := shared()
		spec(&s)
		_, err := w.create("x", s)
		w.refused(err, Invalid, says)
	}
	w.run("tools", shared())
	w.report("owner", model.TaskStatus{State: model.TaskComplete})
	f := w.Fragment(t0)
	if !f.Stacks["id-owner"].Lent || f.Tasks["id-owner"].Status.State.Terminal() || len(f.Endpoints) != 1 {
		t.Errorf("the stack in use is not kept: %+v", f)
	}
	for _, ep := range f.Endpoints {
		if !ep.State.Terminal() {
			t.Error("the names of a stopped sandbox go on")
		}
	}
	_, _, err := w.RemoveSandbox("owner", false)
	w.refused(err, Refused, "tools")
	w.report("tools", model.TaskStatus{State: model.TaskComplete})
	if f := w.Fragment(t0); f.Stacks["id-owner"].Lent || len(f.Endpoints) != 0 {
		t.Errorf("nobody uses the stack any more: %+v", f)
	}
	_, _, err = w.Start("tools", w.env)
	w.refused(err, Refused, "owner", "does not run")
}

func TestPublishedPorts(t *testing.T) {
	w := newWorld(t)
	w.env.Busy = func(p model.PortSpec) string {
		if p.Published == 22 || p.Published == firstPort {
			return "sshd (pid 7)"
		}
		return ""
	}
	publish := func(ports ...uint16) model.SandboxSpec {
		spec := on("bridge")
		for _, p := range ports {
			spec.Ports = append(spec.Ports, model.PortSpec{Target: 80, Published: p, Mode: model.PublishHost})
		}
		return spec
	}
	sb := w.run("web", publish(8080, 0, 0))
	if p := sb.Ports; p[0].Published != 8080 || p[1].Published != firstPort+1 || p[2].Published != firstPort+2 {
		t.Errorf("ports %v", p)
	}
	start := func(name string, spec model.SandboxSpec) error {
		if _, err := w.create(name, spec); err != nil {
			t.Fatal(err)
		}
		_, _, err := w.Start(name, w.env)
		return err
	}
	w.refused(start("a", publish(8080)), Refused, "8080/tcp", "container web")
	w.refused(start("b", publish(22)), Refused, "22/tcp", "sshd (pid 7)")
	some := func(from, to uint16) model.PortSpec {
		return model.PortSpec{Target: 80, Published: from, PublishedTo: to, Mode: model.PublishHost}
	}
	spec := publish(8082)
	spec.Ports = append([]model.PortSpec{some(8080, 8090), some(8080, 8090)}, spec.Ports...)
	sb = w.run("choice", spec)
	if p := sb.Ports; p[0].Published != 8081 || p[1].Published != 8083 || p[2].Published != 8082 || p[0].PublishedTo != 0 {
		t.Errorf("the first free ports of a range are %v", p)
	}
	full := publish()
	full.Ports = []model.PortSpec{some(8080, 8083)}
	w.refused(start("full", full), Refused, "8080 to 8083/tcp", "container web")
	w.report("web", model.TaskStatus{State: model.TaskFailed, ExitCode: 1})
	if _, _, err := w.Start("a", w.env); err != nil {
		t.Errorf("the port of a stopped sandbox is not free: %v", err)
	}
}

func TestRestartPolicies(t *testing.T) {
	policy := func(c model.RestartCondition, most uint32) model.SandboxSpec {
		spec := on("bridge")
		spec.Task.Restart = model.RestartPolicy{Condition: c, MaxAttempts: most}
		return spec
	}
	w := newWorld(t)
	w.run("always", policy(model.RestartAny, 9))
	w.run("failing", policy(model.RestartOnFailure, 2))
	failed, fine := model.TaskStatus{State: model.TaskFailed, ExitCode: 1}, model.TaskStatus{State: model.TaskComplete}
	for i, want := range []model.SandboxState{model.SandboxRestarting, model.SandboxRestarting, model.SandboxExited} {
		sb := w.report("failing", failed)
		if sb.State != want {
			t.Fatalf("end %d: %s", i, sb)
		}
		if want == model.SandboxRestarting {
			if d := w.Fragment(t0).Tasks[sb.ID].Desired; d != model.DesireReady {
				t.Errorf("wanted %s before it is due", d)
			}
			if due := w.NextDue(t0); due != t0.Add(firstDelay<<i) {
				t.Errorf("due %s", due)
			}
			if d := w.Fragment(sb.NotBefore).Tasks[sb.ID].Desired; d != model.DesireRunning {
				t.Errorf("wanted %s when it is due", d)
			}
			w.report("failing", model.TaskStatus{State: model.TaskRunning})
		}
	}
	if sb := w.report("always", fine); sb.State != model.SandboxRestarting || sb.Restarts != 1 {
		t.Errorf("%s", sb)
	}
	// A report about the previous run is ignored.
	sb := w.Sandboxes["id-always"]
	if s := w.Report(sb.ID, sb.Run-1, failed, t0); s.Sandboxes[sb.ID].Restarts != 1 {
		t.Error("an old report counted")
	}
	s, _, err := w.Stop("always", "", -1)
	if err != nil {
		t.Fatal(err)
	}
	w.State = s
	if sb := w.report("always", model.TaskStatus{State: model.TaskShutdown}); sb.State != model.SandboxExited {
		t.Errorf("stopped, and %s", sb)
	}
	// A sandbox that has never run is not restarted, because its creator gets the error.
	if _, err := w.create("typo", policy(model.RestartAny, 0)); err != nil {
		t.Fatal(err)
	}
	if w.State, _, err = w.Start("typo", w.env); err != nil {
		t.Fatal(err)
	}
	if sb := w.report("typo", model.TaskStatus{State: model.TaskRejected, Err: "command not found"}); sb.State != model.SandboxExited {
		t.Errorf("%s", sb)
	}
}

// After a reboot, running sandboxes count as ended, and the restart policy applies. So a start request works at once.
func TestAfterBoot(t *testing.T) {
	w := newWorld(t)
	w.network("net", "")
	once := w.run("once", model.SandboxSpec{})
	alive := w.run("alive", model.SandboxSpec{})
	failing := w.run("failing", model.SandboxSpec{Task: model.TaskSpec{Restart: model.RestartPolicy{Condition: model.RestartOnFailure}}})
	w.State = w.AfterBoot(func(id model.TaskID) bool { return id == alive.ID }, t0.Add(time.Minute))
	if sb := w.Sandboxes[once.ID]; sb.State != model.SandboxExited || sb.Status.ExitCode != 137 {
		t.Errorf("once is %v, status %+v", sb.State, sb.Status)
	}
	if sb := w.Sandboxes[failing.ID]; sb.State != model.SandboxRestarting || sb.Run != failing.Run+1 {
		t.Errorf("failing is %v in run %d", sb.State, sb.Run)
	}
	if sb := w.Sandboxes[alive.ID]; sb.State != model.SandboxRunning {
		t.Errorf("alive is %v", sb.State)
	}
	if _, sb, err := w.Start("once", w.env); err != nil || sb.Run != once.Run+1 {
		t.Errorf("a start at once: run %d, %v", sb.Run, err)
	}
}

func TestNames(t *testing.T) {
	w := newWorld(t)
	seen := map[string]bool{}
	for i := range 500 {
		id := model.TaskID(model.DeriveID("x", string(rune(i))))
		s, sb, err := w.CreateSandbox(id, model.SandboxSpec{Mode: model.ModeNone, Task: model.TaskSpec{Command: []string{"x"}}}, w.env)
		if err != nil {
			t.Fatal(err)
		}
		w.State = s
		if seen[sb.Spec.Name] || sb.Spec.Validate() != nil {
			t.Fatalf("name %q", sb.Spec.Name)
		}
		seen[sb.Spec.Name] = true
	}
	w.run("web", on("bridge"))
	_, err := w.create("web", on("bridge"))
	w.refused(err, Exists, "web", "id-web")
}

func TestNewContainerNeedsAnImageNameOfDocker(t *testing.T) {
	for image, ok := range map[string]bool{"MyHost/app": true, "shop-:1": false, "": false} {
		task := model.TaskSpec{Command: []string{}, Container: &model.Container{Image: image}}
		if _, err := newWorld(t).create("c", model.SandboxSpec{Task: task}); (err == nil) != ok {
			t.Errorf("%q: %v", image, err)
		}
	}
}
