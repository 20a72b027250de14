// Package registrytest is a registry of images with faults that a test sets.
package registrytest

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"

	oci "github.com/opencontainers/image-spec/specs-go/v1"
)

// Faults are the ways in which the registry misbehaves.
type Faults struct {
	Status     int    // of every answer, if it is not 0
	RetryAfter string // with Status
	Method     string // with Status: only requests with this method get it
	NoDigest   bool   // answers lack the header with the digest
	CutAfter   int    // a connection ends after this many bytes of a blob
	Silent     bool   // no request gets an answer
	Password   string // requests without it are denied
	// Hold delays blobs until it is closed.
	Hold chan struct{}
}

// Registry is an http.Handler. Its tags are the same in every repository. The zero value is empty.
type Registry struct {
	mu       sync.Mutex
	faults   Faults
	blobs    map[string][]byte
	tags     map[string]string
	requests []time.Time
	sent     int
}

// Set replaces the faults, and begins to count anew.
func (r *Registry) Set(f Faults) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.faults, r.requests, r.sent = f, nil, 0
}

// Seen returns the times of the requests since Set, and the bytes of blobs that were sent.
func (r *Registry) Seen() (requests []time.Time, sent int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.requests, r.sent
}

// Push stores the image of an OCI archive under a tag, and returns its digest.
func (r *Registry) Push(tag string, archive []byte) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blobs == nil {
		r.blobs, r.tags = map[string][]byte{}, map[string]string{}
	}
	for files := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := files.Next()
		if err != nil {
			return r.tags[tag]
		}
		data, _ := io.ReadAll(files)
		r.blobs["sha256:"+path.Base(h.Name)] = data
		if index := new(oci.Index); h.Name == "index.json" && json.Unmarshal(data, index) == nil {
			r.tags[tag] = index.Manifests[0].Digest.String()
		}
	}
}

func (r *Registry) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	f, digest := r.faults, path.Base(req.URL.Path)
	if tagged, ok := r.tags[digest]; ok {
		digest = tagged
	}
	data, found := r.blobs[digest]
	r.requests = append(r.requests, time.Now())
	r.mu.Unlock()
	_, password, _ := req.BasicAuth()
	switch {
	case f.Password != "" && password != f.Password:
		w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
		w.WriteHeader(http.StatusUnauthorized)
		return
	case f.Silent:
		<-req.Context().Done()
		return
	case f.Status != 0 && (f.Method == "" || f.Method == req.Method):
		w.Header().Set("Retry-After", f.RetryAfter)
		w.WriteHeader(f.Status)
		return
	case !found:
		http.NotFound(w, req)
		return
	case !f.NoDigest:
		w.Header().Set("Docker-Content-Digest", digest)
	}
	if strings.Contains(req.URL.Path, "/manifests/") {
		w.Header().Set("Content-Type", oci.MediaTypeImageManifest)
	} else {
		w = &blobWriter{w, r, req, f}
	}
	http.ServeContent(w, req, "", time.Time{}, bytes.NewReader(data))
}

type blobWriter struct {
	http.ResponseWriter
	registry *Registry
	req      *http.Request
	Faults
}

func (w *blobWriter) Write(b []byte) (int, error) {
	if w.Hold != nil && len(b) > 4096 { // the configuration is smaller
		select {
		case <-w.Hold:
		case <-w.req.Context().Done():
		}
	}
	cut := w.CutAfter > 0 && len(b) >= w.CutAfter
	if cut {
		b = b[:w.CutAfter]
	}
	w.CutAfter -= len(b)
	w.registry.mu.Lock()
	w.registry.sent += len(b)
	w.registry.mu.Unlock()
	n, err := w.ResponseWriter.Write(b)
	if cut {
		_ = http.NewResponseController(w.ResponseWriter).Flush()
		panic(http.ErrAbortHandler)
	}
	return n, err
}
