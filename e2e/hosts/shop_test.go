package hosts

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/testing/imagetest"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/lab/labimage"
	"github.com/swarmnet/swarmnet/lab/labtest"
)

// This file has the application of docs/operate/production.md, with the real Traefik and PostgreSQL, and its customers.

const (
	deployShop = "cd /root/shop; DB_PASSWORD=one swarmnet stack deploy --resolve-image never " +
		"-c stack.yml -c test.yml shop"
	startPostgres = `export PGDATA=/var/lib/postgresql/data/pg
		[ -e $PGDATA ] || initdb --no-sync --no-locale --auth trust --username postgres
		exec postgres -c unix_socket_directories=/tmp -c shared_buffers=16MB -c jit=off`
)

// writeShop writes the stack, its certificate and its images into a directory.
func writeShop(t *testing.T, dir string) {
	check(t, os.CopyFS(dir, os.DirFS("../../examples/https")))
	const dns = "services: {proxy: &dns {dns: 192.0.2.254}, web: *dns, db: *dns}"
	check(t, os.WriteFile(dir+"/test.yml", []byte(dns), 0o600))
	check(t, errorOf(output(exec.Command("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes",
		"-subj", "/CN=shop", "-addext", "subjectAltName=DNS:shop.example",
		"-keyout", dir+"/key.pem", "-out", dir+"/cert.pem"))))
	busybox, err := labimage.Busybox()
	check(t, err)
	whoami, err := labimage.Whoami(binary, busybox)
	check(t, err)
	traefik, err := exec.LookPath("traefik")
	check(t, err)
	pg, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(pg) == 0 {
		t.Fatal("PostgreSQL is not installed")
	}
	home := filepath.Dir(pg[0])
	postgres := imagetest.HostFiles(t, pg[0]+"/postgres", pg[0]+"/initdb", pg[0]+"/psql", pg[0]+"/pg_isready",
		home+"/lib/plpgsql.so", home+"/lib/dict_snowball.so", "/usr/share/postgresql/"+filepath.Base(home))
	postgres = append(postgres, labimage.File{Name: "var/lib/postgresql/data/", Mode: 0o700, Owner: 1000})
	for name, image := range map[string]labimage.Image{
		"localhost/whoami:1": whoami,
		"docker.io/library/traefik:v3.7": labimage.New(map[string]any{"Entrypoint": []string{traefik}},
			busybox, imagetest.HostFiles(t, traefik, "/bin/true")), // the latter brings the dynamic loader
		"docker.io/library/postgres:17": labimage.New(map[string]any{
			"Cmd": []string{"sh", "-ec", startPostgres}, "User": "web", "Env": []string{"PATH=/bin:" + pg[0]},
		}, busybox, postgres),
	} {
		check(t, os.WriteFile(dir+"/"+filepath.Base(name)+".tar", image.Archive(name), 0o600))
	}
}

// customers send requests to all hosts, over kept and over new connections, as an external load balancer would.
type customers struct {
	balancer sync.RWMutex
	without  string // the host that is out of the balancer

	mu       sync.Mutex
	requests int
	failures []string
}

func newCustomers(t *testing.T, n *nspawn, cert string) *customers {
	c := &customers{}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(cert))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i := range 2 * len(three) {
		node := three[i/2]
		dial := func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			err = n.lan.Do(func() error {
				conn, err = new(net.Dialer).DialContext(ctx, "tcp", n.addr(node)+":443")
				return err
			})
			return conn, err
		}
		client := &http.Client{Timeout: labtest.Patience(20 * time.Second), Transport: &http.Transport{
			DialContext: dial, DisableKeepAlives: i%2 == 0, TLSClientConfig: &tls.Config{RootCAs: roots},
		}}
		wg.Go(func() {
			defer client.CloseIdleConnections()
			for wake.Sleep(t.Context(), 80*time.Millisecond) {
				c.ask(client, node)
			}
		})
	}
	return c
}

func (c *customers) ask(client *http.Client, node string) {
	c.balancer.RLock()
	defer c.balancer.RUnlock()
	if node == c.without {
		client.CloseIdleConnections()
		return
	}
	resp, err := client.Get("https://shop.example/")
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
	}
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
	if err != nil {
		c.failures = append(c.failures, fmt.Sprintf("%s through %s: %v", time.Now().Format(time.StampMilli), node, err))
	}
}

// avoid takes a host out of the balancer, and puts the last one back.
func (c *customers) avoid(node string) {
	c.balancer.Lock()
	defer c.balancer.Unlock()
	c.without = node
}

func (c *customers) tally() (requests int, failures []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.requests, c.failures
}

// noneFailed waits for further requests, and fails the test if any has failed so far.
func (c *customers) noneFailed(t *testing.T) {
	t.Helper()
	before, _ := c.tally()
	labtest.Eventually(t, "more requests", func() error {
		if now, _ := c.tally(); now < before+100 {
			return fmt.Errorf("%d so far", now-before)
		}
		return nil
	})
	requests, failures := c.tally()
	t.Logf("%d of %d requests have failed so far", len(failures), requests)
	if len(failures) > 0 {
		t.Error(strings.Join(failures[:min(len(failures), 10)], "\n"))
	}
}
