package main

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
)

const pulledBytes = 200e6

const pullMethod = `One node pulls and unpacks a layer of 200 MB of random bytes, over TLS from the other node.
CPU time is that of all processes of the pulling node. ctr has containerd download, and ctr --local passes the bytes on,
as swarmnet does. Only swarmnet syncs the unpacked files.`

// configureRegistry takes the registry's IP, and the directory in which clients look for its certificate.
const configureRegistry = `ip=$1 certs=$2; mkdir -p $certs
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=registry \
		-addext subjectAltName=IP:$ip -keyout registry.key -out $certs/ca.crt 2>/dev/null
	echo "{version: 0.1, storage: {filesystem: {rootdirectory: $PWD/registry}},
		http: {addr: '$ip:5000', tls: {certificate: '$certs/ca.crt', key: registry.key}}}" >registry.yml`

const startRegistry = `setsid docker-registry serve registry.yml >registry.log 2>&1 </dev/null &
	until grep -qs 'listening on' registry.log; do kill -0 $!; sleep 0.1; done`

// puller is a client that fetches an image into containerd.
type puller struct {
	name, pull, remove string
	cpu, seconds       sample
}

// comparePulls measures a pull by swarmnet and by containerd's own client.
func comparePulls(r rivals) []row {
	node, server := r[0], r[1]
	certs := filepath.Join(node.DockerConfig(node.node), "certs.d")
	image := server.serveLargeImage(certs)
	const remove = "ctr images rm --sync "
	pullers := []*puller{
		{name: "swarmnet", pull: "swarmnet image pull ", remove: "swarmnet image rm "},
		{name: "ctr", pull: "ctr images pull --hosts-dir " + certs + " ", remove: remove},
		{name: "ctr --local", pull: "ctr images pull --local --hosts-dir " + certs + " ", remove: remove},
	}
	largeFiles := "find " + node.node + "/containerd -size +100M 2>/dev/null || :"
	for round := range cpuRounds {
		for i := range pullers {
			p := pullers[(round+i)%len(pullers)]
			node.text(node.node, "sync -f .")
			p.cpu = append(p.cpu, node.cpuDuring(func() {
				began := time.Now()
				node.text(node.node, p.pull+image+" >/dev/null")
				p.seconds = append(p.seconds, time.Since(began).Seconds())
			}))
			node.text(node.node, p.remove+image)
			node.awaitThat("the layer is gone", func() bool { return node.text(node.node, largeFiles) == "" })
		}
	}
	ours := pullers[0]
	cpu, times := []row{{"CPU for a pull", "s", ours.cpu}}, []row{{"time of a pull", "s", ours.seconds}}
	for _, p := range pullers[1:] {
		name, ratio := "  "+p.name, "  against "+p.name
		cpu = append(cpu, row{name, "s", p.cpu}, row{ratio, "×", ratios(ours.cpu, p.cpu)})
		times = append(times, row{name, "s", p.seconds}, row{ratio, "×", ratios(ours.seconds, p.seconds)})
	}
	return append(cpu, times...)
}

// serveLargeImage starts a registry on Docker's node, and returns the name of its image.
func (o *orchestrator) serveLargeImage(certs string) string {
	registry := fmt.Sprint(o.Addr(o.node), ":5000")
	image := registry + "/large:1"
	data := make([]byte, pulledBytes)
	rand.Read(data)
	archive := labimage.New(map[string]any{}, []labimage.File{{Name: "data", Mode: 0o644, Data: data}}).Archive(image)
	o.fail(os.WriteFile(filepath.Join(o.Dir(), "image.tar"), archive, 0o644))
	// This machine's openssl does not run with the later libraries of the nodes.
	configure := exec.CommandContext(o.ctx,
		"sh", "-ec", configureRegistry, "sh", fmt.Sprint(o.Addr(o.node)), filepath.Join(certs, registry))
	configure.Dir = o.Dir()
	o.fail(configure.Run())
	o.text(o.node, startRegistry)
	o.text(o.node, "ctr images import --local --no-unpack --compress-blobs image.tar")
	o.text(o.node, "ctr images push --local --hosts-dir "+certs+" "+image+" >/dev/null")
	return image
}
