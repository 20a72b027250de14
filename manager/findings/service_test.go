package findings

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/doctor"
	"github.com/swarmnet/swarmnet/manager/state"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// withService returns three nodes and a service without tasks. words are as for writerSpec.
func withService(t *testing.T, words string) (Input, model.Service) {
	in := probed(t, 3, func(int, int) bool { return false })
	id := model.ServiceID(model.DeriveID("s"))
	in.apply(t, state.CreateService{Service: model.Service{ID: id, Spec: writerSpec("s", words)}})
	s, _ := in.View.Service(id)
	return in, s
}

// Two servers on one directory, or the files of one copied over those of the other, would destroy a database.
func TestATaskThatWasNotExaminedIsNotCalledOK(t *testing.T) {
	in, s := withService(t, "bind ro")
	in.apply(t, state.AllocateService{ID: s.ID, Version: s.SpecVersion})
	s, _ = in.View.Service(s.ID)
	task := s.NextTask(1)
	task.SpecVersion = s.SpecVersion
	task.ID, task.Desired = model.TaskID(model.DeriveID("t")), model.DesireRunning
	session := starts(1).(state.OpenSession)
	session.Description.Containerd = "2"
	in.apply(t, session)
	n, _ := in.View.Node(nodeID(1))
	in.apply(t, state.CreateTask{Task: task})
	in.apply(t, state.AllocateTask{Task: task.ID})
	in.apply(t, state.AssignTask{Task: task.ID, Node: n.ID})
	running := model.TaskStatus{State: model.TaskRunning}
	in.apply(t, state.UpdateTaskStatus{Task: task.ID, Node: n.ID, Epoch: n.Epoch, Status: running})
	expect := func(verdict doctor.Verdict, ending string) {
		t.Helper()
		found := in.service(s, in.checkedTasks())
		if len(found) != 1 || found[0].Verdict != verdict || !strings.HasSuffix(found[0].Found, ending) {
			t.Errorf("%+v, want %v and %q", found, verdict, ending)
		}
	}
	expect(doctor.OK, "started too late to be examined: s.1 on n1")
	in.Round.View = in.View
	expect(doctor.Note, "not examined: s.1 on n1")
	in.Round.Checkups[n.ID].Tasks = []*pb.CheckedTask{{Id: string(task.ID)}}
	expect(doctor.OK, "1 of 1 tasks run")
}

// A media server opens the ports of its range only during calls.
func TestUnusedRangeOfPortsIsOneFinding(t *testing.T) {
	s := model.Service{Spec: model.ServiceSpec{Name: "media"}}
	for n := uint16(50000); n <= 60000; n++ {
		s.Ports = append(s.Ports, model.PortSpec{Protocol: model.UDP, Published: n, Target: n})
	}
	call := socket{netip.MustParseAddrPort("0.0.0.0:59998"), "udp"}
	found := listening(s, &model.Task{}, []socket{call}, false)
	want := []string{"ports 50000-59997 route to 50000-59997/udp,", "port 59999 routes", "port 60000 routes"}
	if len(found) != len(want) {
		t.Fatalf("%d findings", len(found))
	}
	for i, f := range found {
		if f.Verdict != doctor.Note || !strings.Contains(f.Found, want[i]) {
			t.Errorf("%+v, want a note with %q", f, want[i])
		}
	}
	if cure := found[0].Cure; !strings.Contains(cure, "--publish-rm 50000-59997/udp") {
		t.Errorf("the fix is %s", cure)
	}
}
