package registry

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/registrytest"
	"github.com/swarmnet/swarmnet/model"
)

func TestEachLoginIsTriedAfterADenial(t *testing.T) {
	const own, broken = `{"auths": {"HOST": {"username": "u", "password": "node"}}}`, `{"credsStore": "missing"}`
	for _, c := range []struct{ config, accepted, want string }{
		{own, "service", "<nil>"}, {own, "node", "<nil>"}, {own, "", "<nil>"}, {own, "other", "not with service"},
		{broken, "", "<nil>"}, {"{", "", "<nil>"}, {broken, "other", "docker-credential-missing"},
	} {
		r, s, ref := registryWithImage(t)
		s.Config.Handler = registrytest.WithTokens(r, c.accepted)
		s.Start()
		config := strings.ReplaceAll(c.config, "HOST", ref.Registry)
		if err := os.WriteFile(dockerConfig(), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		login := model.Login{Registry: ref.Registry, Username: "u", Password: "service"}
		_, err := Client{}.Resolve(WithLogin(t.Context(), login), ref)
		if !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
		err = Client{}.CheckLogin(t.Context(), login)
		if errors.Is(err, ErrDenied) == (c.accepted == "service") {
			t.Errorf("%+v: the check of the login gives %v", c, err)
		}
	}
}

func TestRedirectToARegistryWithAnonymousTokens(t *testing.T) {
	r, s, ref := registryWithImage(t)
	other := httptest.NewServer(registrytest.WithTokens(r, ""))
	defer other.Close()
	s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		http.Redirect(w, req, other.URL+req.URL.Path, http.StatusTemporaryRedirect)
	})
	s.Start()
	resolves(t, Client{}, ref, "")
	if got, err := (Client{}).Lookup(t.Context(), ref, ""); len(got.Platforms) != 1 {
		t.Errorf("its blobs give %+v, %v", got, err)
	}
}
