package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	labs "github.com/swarmnet/swarmnet/internal/lab"
	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const (
	startSSH = `ssh-keygen -qt ed25519 -N '' -f key; mkdir -p /run/sshd; echo "192.0.2.3 $(cat key.pub)" >known
		/usr/sbin/sshd -f /dev/null -h $PWD/key -o AuthorizedKeysFile=$PWD/key.pub -o StrictModes=no`
	copyBySSH = `tar c -C n2/data/volumes big |
		ssh -F none -i key -o UserKnownHostsFile=known 192.0.2.3 "tar x -C $PWD && sync -f $PWD"`
	makeGigabyte = `swarmnet volume create big; head -c 1000000000 /dev/urandom >n2/data/volumes/big/file; sync -f .`
	twentyExecs  = "for i in $(seq 20); do swarmnet exec app.n2 /bin/sh -c true; done"
)

// scripts runs scripts in a lab's directory on its nodes. After an error, it does nothing.
type scripts struct {
	*labs.Lab
	ctx context.Context
	err error
}

// fail records an error, unless there is an earlier one. err may be nil.
func (s *scripts) fail(err error) { s.err = cmp.Or(s.err, err) }

// text returns the output of a script.
func (s *scripts) text(node, script string) string {
	var r labs.Result
	if s.err == nil {
		r, s.err = s.Run(s.ctx, node, "sh", "-ec", "cd "+s.Dir()+"; "+script)
		if r.Code != 0 {
			s.err = fmt.Errorf("%s: status %d: %s", script, r.Code, r.Stderr)
		}
	}
	return strings.TrimSpace(r.Stdout)
}

// number returns the output of a script as a number.
func (s *scripts) number(node, script string) float64 {
	n, _ := strconv.ParseFloat(s.text(node, script), 64)
	return n
}

func (s *scripts) pause(d time.Duration) {
	if s.err == nil {
		s.err = sleep(s.ctx, d)
	}
}

func (s *scripts) seconds(node, script string) float64 {
	began := time.Now()
	s.number(node, script)
	return time.Since(began).Seconds()
}

// remoteWork measures commands that pass through the manager n1.
func remoteWork(ctx context.Context, _ *lab, out io.Writer) error {
	busybox, err := labimage.Busybox()
	_, noSSH := exec.LookPath("/usr/sbin/sshd")
	if err = cmp.Or(err, noSSH, labs.CanRunContainerd()); err != nil {
		fmt.Fprintln(out, "left out:", err)
		return nil
	}
	l, err := labs.Up(ctx, labs.Config{
		Name: fmt.Sprint("bench-remote-", os.Getpid()), Managers: 1, Workers: 2, Containerd: true,
		Binary: os.Getenv("SWARMNET_BIN"), Bound: true,
	})
	if err != nil {
		return err
	}
	defer l.Down()
	s := &scripts{Lab: l, ctx: ctx}
	rows := append(s.moves(), s.newLayer(busybox))
	var local, remote sample
	for range 5 {
		local = append(local, 50*s.seconds("n2", strings.Replace(twentyExecs, "app.n2", "app", 1)))
		remote = append(remote, 50*s.seconds("n1", twentyExecs))
	}
	if s.err == nil {
		table(out, append(rows, row{"exec on the node", "ms", local}, row{"exec from a manager", "ms", remote},
			row{"  against local", "×", ratios(remote, local)})...)
	}
	return s.err
}

func (s *scripts) moves() []row {
	const daemon = `cd /proc/$(pgrep -of '^[^ ]*swarmnet daemon'); `
	const peak = "awk '/VmHWM/ {print $2 / 1024}' status"
	s.number("n3", startSSH)
	before := map[string]float64{}
	for _, node := range []string{"n1", "n2", "n3"} {
		before[node] = s.number(node, daemon+"echo 5 >clear_refs; "+peak)
	}
	var ssh, ours, memory sample
	for range 3 {
		s.number("n2", makeGigabyte)
		ssh = append(ssh, 1000/s.seconds("n2", copyBySSH))
		s.number("n2", "rm -r big; sync -f .")
		ours = append(ours, 1000/s.seconds("n1", "swarmnet volume move big n3"))
		s.number("n1", "swarmnet --node n2 volume rm big; swarmnet --node n3 volume rm big")
	}
	for node, was := range before {
		memory = append(memory, s.number(node, daemon+peak)-was)
	}
	return []row{{"1 GB by tar | ssh, synced", "MB/s", ssh}, {"volume move", "MB/s", ours},
		{"  against ssh", "×", ratios(ours, ssh)}, {"  growth of each daemon", "MiB", memory}}
}

// newLayer rolls out versions of an image of 200 MB that differ in 1 MB.
func (s *scripts) newLayer(busybox []labimage.File) row {
	random := func(name string, size int) []labimage.File {
		data := make([]byte, size)
		rand.Read(data)
		return []labimage.File{{Name: name, Mode: 0o644, Data: data}}
	}
	base, config := random("base", 200e6), map[string]any{"Cmd": []string{"/bin/sleep", "1d"}, "StopSignal": "SIGKILL"}
	const received = "awk '/ eth0:/ {print $2 / 1e6}' /proc/net/dev"
	const image = " --image localhost/app:1"
	var got sample
	for _, verb := range []string{"create" + image + " --dns 127.0.0.9 --mode global --name", "update" + image} {
		archive := labimage.New(config, busybox, base, random("top", 1e6)).Archive("localhost/app:1")
		if s.err == nil {
			s.err = os.WriteFile(filepath.Join(s.Dir(), "app.tar"), archive, 0o644)
		}
		n2, n3 := s.number("n2", received), s.number("n3", received)
		s.number("n1", "swarmnet load -i app.tar; swarmnet service "+verb+" app")
		got = sample{s.number("n2", received) - n2, s.number("n3", received) - n3}
	}
	return row{"a new layer of 1 MB: each worker receives", "MB", got}
}
