package runner

import (
	"io"
	"net"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/swarmnet/swarmnet/agent/desired"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/model"
)

// startingTask is a container's task in a network namespace of its own. It publishes port 80.
type startingTask struct {
	ns    *kerneltest.NS
	steps int // of its runner, which lists the sockets in each
	ready chan struct{}
}

// withStartingTask calls test in virtual time, while a runner waits for the task to listen.
func withStartingTask(t *testing.T, protocol model.Protocol, test func(*testing.T, *startingTask)) {
	ns := kerneltest.NewNamespace(t)
	process := exec.Command("sleep", "1000")
	ns.Do(process.Start)
	defer process.Wait()
	defer process.Process.Kill()

	synctest.Test(t, func(t *testing.T) {
		want := desired.Task{Task: model.Task{Service: "s"}}
		want.Spec.Container = &model.Container{}
		want.Expected = []model.PortSpec{{Protocol: protocol, Target: 80}}
		workload := executor.Status{Phase: executor.Running, PID: process.Process.Pid, StartedAt: time.Now()}
		task := &startingTask{ns: kerneltest.Adopt(t, ns.Path), ready: make(chan struct{})}
		r := newRunner(New(Config{}), "t")
		go func() {
			defer close(task.ready)
			for r.awaitsListening(want, workload) {
				task.steps++
				r.sleepUntil(t.Context(), time.Time{})
			}
		}()
		test(t, task)
		<-task.ready
	})
}

func (s *startingTask) listen(t *testing.T, network, addr string) (socket io.Closer) {
	s.ns.Do(func() (err error) {
		if network[:3] == "udp" {
			socket, err = net.ListenPacket(network, addr)
		} else {
			socket, err = net.Listen(network, addr)
		}
		return err
	})
	t.Cleanup(func() { socket.Close() })
	return socket
}

// becomesReadyWithin checks the virtual time from now until the runner stops waiting.
func (s *startingTask) becomesReadyWithin(t *testing.T, limit time.Duration) {
	t.Helper()
	began := time.Now()
	<-s.ready
	if took := time.Since(began); took > limit {
		t.Errorf("the task is ready after %v, want at most %v", took, limit)
	}
}

// lateStart falls between two checks of the sockets.
const lateStart = 12*time.Second + time.Millisecond

func TestKernelLateListenerIsSeenAtOnce(t *testing.T) {
	kerneltest.Require(t, kerneltest.IPv6)
	for network, protocol := range map[string]model.Protocol{
		"tcp4": model.TCP, "tcp6": model.TCP, "udp4": model.UDP, "udp6": model.UDP,
	} {
		t.Run(network, func(t *testing.T) {
			withStartingTask(t, protocol, func(t *testing.T, task *startingTask) {
				time.Sleep(lateStart)
				task.listen(t, network, ":80")
				task.becomesReadyWithin(t, 25*time.Millisecond)
				if most := int(lateStart/maxListenPause) + 5; task.steps > most {
					t.Errorf("the sockets were listed %d times without a change, want at most %d", task.steps, most)
				}
			})
		})
	}
}

// The counts do not show such a listener.
func TestKernelListenerThatReplacesAnotherSocketIsSeen(t *testing.T) {
	withStartingTask(t, model.TCP, func(t *testing.T, task *startingTask) {
		other := task.listen(t, "tcp4", ":81")
		time.Sleep(lateStart)
		other.Close()
		task.listen(t, "tcp4", ":80")
		task.becomesReadyWithin(t, maxListenPause)
	})
}

func TestKernelBusySocketsAreNotListedAtEachChange(t *testing.T) {
	withStartingTask(t, model.TCP, func(t *testing.T, task *startingTask) {
		const pause = 29 * time.Millisecond
		changes := 0
		for began := time.Now(); time.Since(began) < lateStart; changes += 2 {
			other := task.listen(t, "udp4", ":81")
			time.Sleep(pause)
			other.Close()
			time.Sleep(pause)
		}
		task.listen(t, "tcp4", ":80")
		task.becomesReadyWithin(t, maxListenPause)
		most := 5
		for age := time.Duration(0); age < lateStart; age += listenPause(age) {
			most++
		}
		if task.steps > most {
			t.Errorf("the sockets were listed %d times for %d changes, want at most %d", task.steps, changes, most)
		}
	})
}

func TestKernelTaskThatNeverListensIsReadyAfterTheTimeout(t *testing.T) {
	withStartingTask(t, model.TCP, func(t *testing.T, task *startingTask) {
		task.becomesReadyWithin(t, containerListenTimeout+maxListenPause)
	})
}
