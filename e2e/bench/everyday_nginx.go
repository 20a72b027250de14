package main

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
)

const (
	nginxRounds  = 5
	nginxProgram = "/usr/sbin/nginx"
	wrkProgram   = "/usr/bin/wrk"
	nginxImage   = "localhost:5000/nginx:1"
)

const nginxMethod = `wrk keeps 16 connections to nginx, which is a proxy for a second nginx with a file of 1 KiB.
All three are services on the node's overlay, so packets pass its bridge, but no VXLAN tunnel.
The proxy's access log goes to standard output, as in the official image.`

// nginxConfig takes the directives of the http block.
const nginxConfig = `daemon off;
user web web;
pid /tmp/pid;
error_log stderr;
events {}
http {
	access_log off;
	keepalive_requests 1000000;
	client_body_temp_path /tmp/body;
	proxy_temp_path /tmp/proxy;
	fastcgi_temp_path /tmp/fastcgi;
	uwsgi_temp_path /tmp/uwsgi;
	scgi_temp_path /tmp/scgi;
	%s
}`

const (
	nginxBackend = `server { listen 80; root /www; }`
	nginxProxy   = `upstream files { server backend; keepalive 16; keepalive_requests 1000000; }
	proxy_http_version 1.1;
	proxy_set_header Connection "";
	server { listen 80; location / { proxy_pass http://files; } }
	server { listen 81; location / { proxy_pass http://files; } access_log /dev/stdout; }`
)

// compareNginx measures the requests per second of an application of two services.
func compareNginx(r rivals) []row {
	programs, err := imagetest.ReadHostFiles(nginxProgram, wrkProgram)
	r[0].fail(err)
	r.load(nginxImage, programs, []labimage.File{
		{Name: "backend.conf", Mode: 0o644, Data: fmt.Appendf(nil, nginxConfig, nginxBackend)},
		{Name: "proxy.conf", Mode: 0o644, Data: fmt.Appendf(nil, nginxConfig, nginxProxy)},
		{Name: "www/", Mode: 0o755},
		{Name: "www/file", Mode: 0o644, Data: bytes.Repeat([]byte{'x'}, 1<<10)},
	})
	var clients [2]string
	for side, o := range r {
		clients[side] = o.startService("client", nginxImage+" sleep 1d")
		for _, name := range []string{"backend", "proxy"} { // the proxy resolves its backend once, at its start
			o.startService(name, nginxImage+" "+nginxProgram+" -c /"+name+".conf")
			o.awaitThat(name+" answers", func() bool {
				return o.docker("exec "+clients[side]+" wget -qO- http://"+name+"/file || :") != ""
			})
		}
	}
	measure := func(name, url string) []row {
		var rates [2]sample
		r.inTurns(nginxRounds, func(side int) { rates[side] = append(rates[side], r[side].wrk(clients[side], url)) })
		return against(name, "1/s", rates[0], rates[1])
	}
	rows := slices.Concat(
		measure("requests through nginx", "http://proxy:80/file"), // the image has no /etc/services
		measure("the same with an access log", "http://proxy:81/file"))
	for _, o := range r {
		o.removeServices("client", "proxy", "backend")
	}
	return rows
}

var wrkRate = regexp.MustCompile(`Requests/sec: +(\S+)`)

// wrk loads a URL from a container, and returns the requests per second. All must succeed.
func (o *orchestrator) wrk(container, url string) float64 {
	report := o.docker("exec " + container + " " + wrkProgram + " --threads 1 --connections 16 --duration 3s " + url)
	found := wrkRate.FindStringSubmatch(report)
	someFailed := strings.Contains(report, "Non-2xx") || strings.Contains(report, "Socket errors")
	if found == nil || someFailed {
		o.fail(fmt.Errorf("%s: wrk: %s", o.node, report))
		return 0
	}
	rate, err := strconv.ParseFloat(found[1], 64)
	o.fail(err)
	return rate
}
