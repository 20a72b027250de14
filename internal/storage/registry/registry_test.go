package registry

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/labimage"
	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
	"github.com/swarmnet/swarmnet/model"
)

// registryWithImage returns a server that is not started yet, and the image's name with its digest.
func registryWithImage(t *testing.T) (*registrytest.Registry, *httptest.Server, model.ImageRef) {
	t.Setenv("DOCKER_CONFIG", t.TempDir())
	r := new(registrytest.Registry)
	s := httptest.NewUnstartedServer(r)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(s.Close)
	digest := r.Push("1", labimage.New(nil, []labimage.File{{Name: "a"}}).Archive("app:1"))
	return r, s, model.ImageRef{Registry: s.Listener.Addr().String(), Path: "app", Tag: "1", Digest: digest}
}

// resolves checks that the tag leads to the digest, or else that the error has a text.
func resolves(t *testing.T, r Client, ref model.ImageRef, failure string) error {
	t.Helper()
	want := ref.Digest
	ref.Digest = ""
	got, err := r.Resolve(t.Context(), ref)
	if failure == "" && got != want || failure != "" && (err == nil || !strings.Contains(err.Error(), failure)) {
		t.Errorf("got %q, %v; want %q, %q", got, err, want, failure)
	}
	return err
}

func TestRegistryWithFaults(t *testing.T) {
	r, s, ref := registryWithImage(t)
	s.Start()
	r.Set(registrytest.Faults{NoDigest: true})
	resolves(t, Client{}, ref, "")
	got, err := Client{}.Lookup(t.Context(), ref, "")
	if !slices.Equal(got.Platforms, []string{"linux/" + runtime.GOARCH}) {
		t.Errorf("its summary is %+v, %v", got, err)
	}

	// Docker Hub answers HEAD beyond its limit of pulls.
	r.Set(registrytest.Faults{Status: http.StatusTooManyRequests, Method: http.MethodGet})
	if got, err := (Client{}).Lookup(t.Context(), ref, ref.Digest); got.Digest != ref.Digest {
		t.Errorf("an image that the caller has gives %+v, %v", got, err)
	}

	r.Set(registrytest.Faults{Status: http.StatusTooManyRequests, RetryAfter: "3600"})
	earliest := time.Now().Add(time.Hour)
	later, ok := errors.AsType[*LaterError](resolves(t, Client{}, ref, "429"))
	if requests, _ := r.Seen(); !ok || later.At.Before(earliest) || len(requests) != 1 {
		t.Errorf("got %#v after %d requests", later, len(requests))
	}
	if model.CauseOf(later).Code != model.CauseRateLimited {
		t.Errorf("its cause is %+v", model.CauseOf(later))
	}
}

func TestBusyRegistryKeepsItsReason(t *testing.T) {
	for body, want := range map[string]string{
		`{"errors": [{"code": "TOOMANYREQUESTS", "message": "100\npulls"}]}`: `Requests ("100\npulls")`,
		"slow down\n": `Requests ("slow down")`,
		"<html>busy":  "Requests",
		"{}":          "Requests",
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusTooManyRequests)
			io.WriteString(w, body)
		}))
		_, err := (&http.Client{Transport: patient{s.Client().Transport}}).Get(s.URL)
		s.Close()
		if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%q: got %v", body, err)
		}
	}
}

func TestMirrorsComeFirst(t *testing.T) {
	origin, s, ref := registryWithImage(t)
	mirror, m, _ := registryWithImage(t)
	s.Start()
	m.Start()
	with := Client{Mirrors: []string{"other.test=" + s.URL, ref.Registry + "=" + m.URL}}
	resolves(t, with, ref, "")
	if requests, _ := origin.Seen(); len(requests) > 0 {
		t.Error("the registry was asked although its mirror has the image")
	}
	mirror.Set(registrytest.Faults{Status: http.StatusBadGateway})
	resolves(t, with, ref, "")
}

func FuzzParseMirror(f *testing.F) {
	for _, seed := range []string{"https://a/", "b.test:5=http://a:1", "a", "b=http://a", "http://u:p@a",
		"http://a/b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		registry, mirror, err := ParseMirror(text)
		if err == nil && (!strings.ContainsAny(registry, ".:") && registry != "localhost" || mirror.User != nil ||
			mirror.Host == "" || mirror.RawQuery != "") {
			t.Errorf("%q gives %q and %v", text, registry, mirror)
		}
	})
}

func TestCertificatesOfARegistry(t *testing.T) {
	_, s, ref := registryWithImage(t)
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	s.StartTLS()
	insecure := Client{Insecure: []string{ref.Registry}}
	resolves(t, Client{}, ref, "not trusted")
	resolves(t, insecure, ref, "client certificate")

	dir := filepath.Join(dockerDir(), "certs.d", ref.Registry)
	write := func(name, kind string, der []byte) {
		data := pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
		err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), data, 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	write("client.cert", "CERTIFICATE", s.Certificate().Raw)
	resolves(t, insecure, ref, "client.key")
	key, _ := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	write("client.key", "PRIVATE KEY", key)
	resolves(t, insecure, ref, "")
}

func TestLoginOfAServiceGoesOnlyToItsRegistry(t *testing.T) {
	r, s, ref := registryWithImage(t)
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if _, password, _ := req.BasicAuth(); password != "right" {
			w.Header().Set("WWW-Authenticate", `Basic realm="test"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		r.ServeHTTP(w, req)
	})
	s.Start()
	for registry, works := range map[string]bool{ref.Registry: true, "other.test": false} {
		ctx := WithLogin(t.Context(), model.Login{Registry: registry, Username: "u", Password: "right"})
		if _, err := (Client{}).Resolve(ctx, ref); (err == nil) != works {
			t.Errorf("a login for %s gives %v", registry, err)
		}
	}
}

func TestAWebsiteIsNoRegistry(t *testing.T) {
	for page, isImage := range map[string]bool{"<html>": false, `{"ok":1}`: false, `{"schemaVersion":2}`: true} {
		site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(page))
		}))
		t.Cleanup(site.Close)
		ref, _ := model.ParseImage(site.Listener.Addr().String() + "/app")
		digest, err := Client{}.Resolve(t.Context(), ref)
		if (err == nil) != isImage || (digest != "") != isImage {
			t.Errorf("%s: got %q and %v", page, digest, err)
		}
		if found, err := (Client{}).Lookup(t.Context(), ref, ""); err == nil {
			t.Errorf("%s: got %+v without a configuration", page, found)
		}
	}
}
