package state

import (
	"bytes"
	"net/netip"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/swarmnet/swarmnet/model"
)

var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// everyCommand returns one command of each type with all fields set.
func everyCommand() []Command {
	spec := model.DefaultClusterSpec()
	node := model.NodeID(model.DeriveID("n"))
	network := model.NetworkID(model.DeriveID("net"))
	service := model.ServiceID(model.DeriveID("svc"))
	task := model.TaskID(model.DeriveID("task"))
	subnet := model.Subnet{Prefix: netip.MustParsePrefix("10.0.0.0/24"), Gateway: netip.MustParseAddr("10.0.0.1"),
		Range: netip.MustParsePrefix("10.0.0.128/25"), Aux: map[string]netip.Addr{"a": netip.MustParseAddr("10.0.0.7")}}
	port := model.PortSpec{Name: "http", Protocol: model.UDP, Target: 80, Published: 8080, Mode: model.PublishHost, HostIP: netip.MustParseAddr("fd00::1")}
	svcSpec := model.ServiceSpec{Name: "web", Replicas: 3, Ports: []model.PortSpec{port},
		Networks: []model.NetworkAttachment{{Network: network, Aliases: []string{"www"}}},
		Task:     model.TaskSpec{Command: []string{"sleep", "1"}, StopGracePeriod: time.Second}}
	return []Command{
		AnnounceStop{node, 3, true}, AwaitNode{node}, GiveUpTask{task, time.Unix(5, 0).UTC()},
		ReleaseSlot{service, 2, node, true, &DecideVolumes{Node: node}}, ForgetVolume{"data", node},
		DecideVolumes{node, []VolumeChoice{{"data", "db.1#7", 7, []model.NodeID{node}}}, []string{"s.1"}, service},
		PutImageTag{model.ImageTag{Name: "app:1", Loads: []model.ImageLoad{{Nodes: []model.NodeID{node}}}}},
		RebalanceService{service, []model.TaskID{task}, "why"},
		PutSecret{model.Secret{Name: "a", Versions: []model.SecretVersion{{ID: "v", Data: []byte{0}}}},
			true, true, []string{"a=b"}},
		RemoveSecret{"v", true}, PruneSecrets{},
		CreateFloating{model.FloatingAddress{ID: "f", Spec: model.FloatingSpec{Name: "front"}}},
		UpdateFloating{"f", model.FloatingSpec{Constraints: []string{"node.role==worker"}, Interface: "eth0"}, 3},
		MoveFloating{"f", node}, RemoveFloating{"f"},
		ReportFloating{node, 2, []model.FloatingReport{{Address: "f", Interface: "eth0", Problem: "p"}}},
		CreateCluster{model.Cluster{ID: "c", Spec: spec, Epoch: 2}},
		UpdateCluster{Spec: spec},
		SetTokens{[]model.JoinToken{{Role: model.RoleManager, SecretHash: []byte{1}, Secret: "s"}}},
		SetUnlockKey{"key"},
		CreateToken{model.LimitedToken{ID: "t", SecretHash: []byte{1}, MaxUses: 2}},
		UseToken{"t", model.Node{ID: node}},
		RemoveToken{"t"},
		AdvanceGossipKeys{bytes.Repeat([]byte{8}, 32)},
		SetGossipKeys{[]model.GossipKey{{ID: 1, Key: bytes.Repeat([]byte{7}, 32)}}},
		RaiseLevel{2},
		SetBudgetFloor{1 << 30},
		RecordBackup{},
		CreateNode{model.Node{ID: node, Spec: model.NodeSpec{Name: "n", Role: model.RoleManager}}},
		UpdateNode{node, model.NodeSpec{Labels: map[string]string{"a": "b"}, Availability: model.AvailabilityDrain}, 7},
		SetNodeRole{node, model.RoleManager},
		SetNodeCert{node, model.RoleManager, "abc", 2},
		BeginRootRotation{
			model.CA{Stage: 1, Former: []model.FormerRoot{{Cert: []byte("a"), Cross: []byte("b")}}},
			[]model.JoinToken{{Secret: "s"}},
		},
		EndRootRotation{1},
		AssignRaftID{node},
		SetRaftID{node, 4},
		ClearRaftID{node},
		RemoveNode{node, true},
		OpenSession{node, model.NodeDescription{Hostname: "h", VTEP: netip.MustParseAddr("192.0.2.1")}, node, true,
			true, []model.NodeID{node}},
		ReportVolumes{node, 3, []model.VolumeReport{{Name: "data", HasData: true, Written: epoch}}, true},
		ConfirmNode{node},
		BeginMove{[]string{"data"}, node, node, 7},
		EndMove{node, 7, true},
		ReportPorts{node, 3, []model.DegradedPort{{Protocol: model.UDP, Published: 53, HostIP: netip.MustParseAddr("192.0.2.1"), Why: "named (pid 7) has it"}}, []model.PartFailure{{Part: model.PartPorts, Why: "refused"}},
			[]model.PeerPath{{Node: "nas", Kind: model.PathRelayed, Via: "m1"}},
			model.SwitchReport{Revision: 7, NoTunnel: []string{"n2"}, OnlyTunnel: []string{"n3"}}},
		CloseSession{node, 3, node},
		MarkNodeDown{node, epoch},
		AllocateNodeIngress{node, []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}},
		Acknowledge{node, 2, 7},
		CreateNetwork{model.Network{ID: network, Spec: model.NetworkSpec{Name: "app", Driver: "overlay"}}},
		AllocateNetwork{network, 4096, []model.Subnet{subnet}},
		ChangeSubnets{network, []model.IPAMConfig{{Subnet: subnet.Prefix}}, []netip.Prefix{subnet.Prefix},
			[]netip.Addr{subnet.Prefix.Addr()}, []netip.Prefix{subnet.Prefix}},
		FinishSubnets{network, 7, []netip.Prefix{subnet.Prefix}},
		UpdateNetwork{network, 7, model.NetworkSpec{Name: "app", Driver: "overlay"}, []netip.Addr{subnet.Prefix.Addr()},
			[]model.IPAMConfig{{Subnet: subnet.Prefix}}},
		AdvanceNetwork{network, 7, true, true, true, true},
		ChangeEndpoint{model.EndpointID(task), true, []netip.Prefix{subnet.Prefix}},
		RemoveNetwork{network},
		CreateAdminCert{model.AdminCert{ID: string(task), Name: "ann", Role: model.AdminOperator, Expires: epoch}},
		RevokeAdminCerts{"ann"},
		RevokeUnlistedCerts{},
		CreateService{model.Service{ID: service, Spec: svcSpec}},
		UpdateService{service, svcSpec, 9, true},
		TakePorts{service, []model.PortSpec{port}, 9},
		ForgetRetiredPorts{service},
		RollbackService{service, "why", true, &model.ServiceSpec{Name: "web"}, 7},
		RemoveService{service},
		AllocateService{service, 2, []model.VIP{{Network: network, Addr: netip.MustParseAddr("10.0.0.3")}}, []model.PortSpec{port}},
		ForgetService{service},
		SetUpdateStatus{service, 2, model.UpdateStatus{State: model.UpdatePaused, Started: epoch, Message: "m"}},
		CreateTask{model.Task{ID: task, Service: service, Slot: 1, SpecVersion: 1, Spec: svcSpec.Task, NotBefore: epoch}},
		AllocateTask{task, []model.Endpoint{{ID: "e", Network: network, Task: task, MAC: model.MAC{2}, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.4/24")}, DefaultRoute: true}}},
		AssignTask{task, node, []model.Folder{{Path: "/srv", Owner: model.FolderOwner{UID: 1, GID: 2, Mode: 0o40700}}}},
		TieTask{task, true, true},
		ReportBinds{node, 3, []model.BindReport{{
			Path: "/srv", State: model.BindFilled, Remote: true, Storage: "s", Digest: "d", Chosen: epoch, LeftFor: "n2",
			Owner: model.FolderOwner{UID: 1, GID: 2, Mode: 0o40700},
		}}, []string{"/old"}},
		SetDesired{task, model.DesireShutdown, "why", true, "updated"},
		UpdateTaskStatus{task, model.TaskStatus{State: model.TaskFailed, At: epoch, ExitCode: 1, PID: 5}, node, 2, true},
		SetTaskMessage{task, "why", model.CauseNoNode.Of("constraints")},
		RemoveTask{task},
		CreateAttachment{Sandbox: task, Name: "box", Node: node, Service: "ext", Rename: true, Attachment: model.NetworkAttachment{Network: network, Aliases: []string{"db"}, EndpointSettings: model.EndpointSettings{
			Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("fd00::9")}, MAC: model.MAC{2, 0, 0, 0, 0, 9}, GatewayPriority: -1}}},
		RemoveAttachment{task, node, network},
		sandboxUse("box", "10.0.2.9/24", epoch),
	}
}

func TestBatchRoundTrip(t *testing.T) {
	in := Batch{At: epoch, Actor: "admin", Commands: everyCommand()}
	seen := map[reflect.Type]bool{}
	for _, c := range in.Commands {
		seen[reflect.TypeOf(c)] = true
	}
	if len(seen) != len(in.Commands) || len(seen) != 80 {
		t.Fatalf("%d kinds of commands in %d commands: list every kind once", len(seen), len(in.Commands))
	}
	in.Commands = append(in.Commands, UpdateCluster{model.DefaultClusterSpec(), 7}) // with a version, it is another message
	data, err := EncodeBatch(in)
	if err != nil {
		t.Fatal(err)
	}
	out, err := DecodeBatch(data)
	if err != nil {
		t.Fatal(err)
	}
	for i := range in.Commands {
		if !reflect.DeepEqual(in.Commands[i], out.Commands[i]) {
			t.Errorf("%T became\n%+v, was\n%+v", in.Commands[i], out.Commands[i], in.Commands[i])
		}
	}
	if !out.At.Equal(in.At) || out.Actor != in.Actor {
		t.Errorf("the envelope became %v %v", out.At, out.Actor)
	}
}

func TestUnknownCommandIsRefused(t *testing.T) {
	// A command with field number 500, as a newer version might write it.
	data := []byte{0x1a, 0x05, 0xa2, 0x1f, 0x02, 0x08, 0x01}
	if b, err := DecodeBatch(data); err == nil {
		t.Fatalf("decoded %+v", b)
	}
}

func TestResultsRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base := rapid.Uint64Range(0, 1<<40).Draw(t, "base")
		rev := base
		var in []Result
		for range rapid.IntRange(0, 20).Draw(t, "n") {
			r := Result{Changed: rapid.Bool().Draw(t, "changed")}
			if r.Changed {
				rev++
			}
			r.Revision = rev
			switch rapid.IntRange(0, 3).Draw(t, "kind") {
			case 0:
				r.Err = reject(NotFound, "%s", rapid.String().Draw(t, "message"))
			case 1:
				r.RaftID, r.Epoch, r.ID = 3, 4, "id"
			}
			in = append(in, r)
		}
		out, err := encodeResults(base, in).decode()
		if err != nil || len(out) != len(in) {
			t.Fatal(err, out)
		}
		for i := range in {
			if !reflect.DeepEqual(in[i], out[i]) {
				t.Fatalf("%+v became %+v", in[i], out[i])
			}
		}
	})
}

// FuzzDecodeBatch shows that no input makes the decoder or Apply panic, and that a decoded batch has the same effect
// twice.
func FuzzDecodeBatch(f *testing.F) {
	for _, c := range everyCommand() {
		data, err := EncodeBatch(Batch{At: epoch, Commands: []Command{c}})
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	start := populated(f)
	drain := SetDesired{Task: id[model.TaskID]("task"), Desired: model.DesireDraining}
	later := PlanBasis{Revision: 3, Own: []RevisionRange{{5, 9}, {20, 1}}}
	for _, basis := range []PlanBasis{{}, {Revision: start.Revision()}, later} {
		for _, c := range everyCommand() {
			data, err := EncodeBatch(Batch{At: epoch, Commands: []Command{drain, c}, Plan: &basis})
			if err != nil {
				f.Fatal(err)
			}
			f.Add(data)
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := DecodeBatch(data)
		if err != nil {
			return
		}
		for _, s := range []*State{New(), start} {
			one, _, _, err := ApplyBatch(s, b, [16]byte{1})
			if err != nil {
				t.Fatal(err)
			}
			two, _, _, err := ApplyBatch(s, b, [16]byte{1})
			if err != nil || one.Hash() != two.Hash() {
				t.Fatal("not deterministic", err)
			}
			if err := one.Check(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func FuzzRestore(f *testing.F) {
	var b bytes.Buffer
	if _, err := populated(f).Snapshot().WriteTo(&b); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := Restore(bytes.NewReader(data))
		if err != nil {
			return
		}
		if _, err := s.Snapshot().WriteTo(&bytes.Buffer{}); err != nil {
			t.Fatal(err)
		}
	})
}

// TestEncodeSome splits batches with commands of various sizes into entries. All commands must be there in order, and
// an entry may exceed the limit only if it contains a single command.
func TestEncodeSome(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(1, 4000).Draw(t, "limit")
		b := Batch{At: epoch, Actor: "planner"}
		for i := range rapid.IntRange(1, 30).Draw(t, "commands") {
			size := rapid.OneOf(rapid.IntRange(0, 50), rapid.IntRange(0, 5000)).Draw(t, "size")
			b.Commands = append(b.Commands, SetTaskMessage{Task: model.TaskID(strconv.Itoa(i)), Message: strings.Repeat("x", size)})
		}
		var got []Command
		for rest := b; len(rest.Commands) > 0; {
			data, n, err := EncodeSome(rest, limit)
			if err != nil {
				t.Fatal(err)
			}
			if n == 0 || n > 1 && len(data) > limit {
				t.Fatalf("an entry of %d commands has %d octets of %d", n, len(data), limit)
			}
			if n < len(rest.Commands) {
				more, err := EncodeBatch(Batch{At: b.At, Actor: b.Actor, Commands: rest.Commands[:n+1]})
				if err != nil {
					t.Fatal(err)
				}
				if len(more) <= limit {
					t.Fatalf("one more command would have fitted: %d octets of %d", len(more), limit)
				}
			}
			entry, err := DecodeBatch(data)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, entry.Commands...)
			rest.Commands = rest.Commands[n:]
		}
		if !reflect.DeepEqual(got, b.Commands) {
			t.Fatalf("%d commands became %d others", len(b.Commands), len(got))
		}
	})
}
