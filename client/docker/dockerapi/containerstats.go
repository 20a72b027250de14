package dockerapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func (c *call) containerTop(api nodeAPI, b box) error {
	if args := c.query("ps_args"); args != "" && args != "-ef" {
		return invalid("ps_args %q are not possible: swarmnet has only the columns of -ef", args)
	}
	if err := b.mustRun(); err != nil {
		return err
	}
	r, err := api.Top(c.ctx, b.ref())
	if err != nil {
		return err
	}
	out := container.TopResponse{Titles: strings.Fields("UID PID PPID C STIME TTY TIME CMD"), Processes: [][]string{}}
	for _, p := range r.GetProcesses() {
		started, cpu := p.GetStarted().AsTime(), p.GetCpu().AsDuration()
		percent := 100 * cpu.Seconds() / max(1, time.Since(started).Seconds())
		out.Processes = append(out.Processes, []string{
			p.GetUser(), fmt.Sprint(p.GetPid()), fmt.Sprint(p.GetParent()), fmt.Sprint(int(percent)),
			started.Local().Format("15:04"), "?",
			fmt.Sprintf("%02d:%02d:%02d", int(cpu.Hours()), int(cpu.Minutes())%60, int(cpu.Seconds())%60),
			cmp.Or(p.GetCommand(), model.Hidden),
		})
	}
	return c.reply(http.StatusOK, out)
}

// containerStats sends a reading each second. A single one takes that long, too, because it has the one before.
// Its headers wait for it, because the docker CLI gives up on a reading two seconds after them.
func (c *call) containerStats(api nodeAPI, b box) error {
	endless := c.query("stream") == "" || c.flag("stream")
	now, err := c.readStats(api, b)
	if err == nil && !endless && !c.flag("one-shot") {
		now, err = c.nextStats(api, b, now)
	}
	if err != nil {
		return err
	}
	if !endless {
		return c.reply(http.StatusOK, now)
	}
	for out := json.NewEncoder(c.stream("application/json")); out.Encode(now) == nil; {
		if now, err = c.nextStats(api, b, now); ops.IsNotFound(err) {
			return nil
		} else if err != nil {
			return err
		}
	}
	return nil
}

// nextStats returns the reading a second after last.
func (c *call) nextStats(api nodeAPI, b box, last container.StatsResponse) (container.StatsResponse, error) {
	select {
	case <-c.ctx.Done():
	case <-time.After(time.Second):
	}
	now, err := c.readStats(api, b)
	now.PreRead, now.PreCPUStats = last.Read, last.CPUStats
	return now, err
}

// readStats returns no figures for a container that does not run.
func (c *call) readStats(api nodeAPI, b box) (container.StatsResponse, error) {
	s := container.StatsResponse{ID: string(b.ID), Name: "/" + b.Spec.Name}
	r, err := api.Stats(c.ctx, &pb.StatsRequest{Refs: []string{s.ID}})
	if status.Code(err) == codes.FailedPrecondition {
		return s, nil
	}
	host := c.options.Host()
	for _, m := range r.GetSandboxes() {
		s.Read, s.PidsStats.Current = m.GetAt().AsTime(), m.GetPids()
		s.CPUStats.CPUUsage.TotalUsage = uint64(m.GetCpu().AsDuration())
		// Clients divide by the time of all processors, whether idle or not.
		s.CPUStats.OnlineCPUs = uint32(host.CPUs)
		s.CPUStats.SystemUsage = uint64(host.Uptime) * uint64(host.CPUs)
		s.MemoryStats = container.MemoryStats{
			Usage: m.GetMemory(), Limit: cmp.Or(m.GetMemoryLimit(), host.Memory),
			Stats: map[string]uint64{"inactive_file": 0}, // clients subtract it, and Usage is without
		}
		if b.Spec.Mode != model.ModeHost {
			s.Networks = map[string]container.NetworkStats{"eth0": {RxBytes: m.GetReceived(), TxBytes: m.GetSent()}}
		}
	}
	return s, err
}
