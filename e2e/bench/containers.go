package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const containerRuns = 3

// Both sides start eight containers at a time, with a seccomp filter. Only swarmnet's get a log.
const (
	startByCtr = "seq 100 | xargs -P 8 -I N ctr -n swarmnet run -d --null-io --net-host --seccomp --cgroup /bench-$$-N " +
		"localhost/sleep:1 cN"
	removeByCtr = "seq 100 | xargs -P 8 -I N sh -c 'ctr -n swarmnet t rm -f cN; ctr -n swarmnet c rm cN'"
	startOurs   = "swarmnet service create --name many --replicas 100 --image localhost/sleep:1 --network "
	removeOurs  = "swarmnet service rm many"
	allStarted  = "test $(ctr -n swarmnet t ls | grep -c RUNNING) = 100"
	allRemoved  = `while [ "$(ctr -n swarmnet c ls -q; swarmnet ps -aq; swarmnet service ls -q)" ]; do sleep 1; done`
)

// manyContainers starts 100 containers on one node, in turns: by ctr and as a service, on the host's network, and as
// a service on an overlay.
func manyContainers(ctx context.Context, _ *lab, out io.Writer) error {
	busybox, err := labimage.Busybox()
	if err == nil {
		err = labs.CanRunContainerd()
	}
	if err != nil {
		fmt.Fprintln(out, "left out:", err)
		return nil
	}
	name := fmt.Sprint("bench-images-", os.Getpid())
	l, err := labs.Up(ctx, labs.Config{Name: name, Managers: 1, Binary: os.Getenv("SWARMNET_BIN"), Bound: true})
	if err != nil {
		return err
	}
	defer l.Down()
	s := &scripts{Lab: l, ctx: ctx}
	timed := func(script string) float64 { return s.seconds("n1", script) }
	image := labimage.New(map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "StopSignal": "SIGKILL"}, busybox)
	archive := filepath.Join(l.Dir(), "sleep.tar")
	if err := os.WriteFile(archive, image.Archive("localhost/sleep:1"), 0o644); err != nil {
		return err
	}
	if s.err = l.StartContainerd(ctx, "n1"); s.err == nil {
		s.err = l.WaitContainerd(ctx, "n1")
	}
	timed("swarmnet network create -d overlay app; swarmnet image load -i " + archive)
	round := func(start, remove string) float64 {
		defer timed(allStarted + "\n" + remove + "\n" + allRemoved)
		return timed(start)
	}
	var ctr, bare, connected sample
	for range containerRuns {
		bare = append(bare, round(startOurs+"host", removeOurs))
		ctr = append(ctr, round(startByCtr, removeByCtr))
		connected = append(connected, round(startOurs+"app", removeOurs))
	}
	if s.err == nil {
		table(out, row{"ctr run, host's network", "s", ctr},
			row{"service create, host's network", "s", bare}, row{"  against ctr", "×", ratios(bare, ctr)},
			row{"service create, on an overlay", "s", connected}, row{"  against ctr", "×", ratios(connected, ctr)})
	}
	return s.err
}
