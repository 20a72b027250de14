package dockerapi

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/registry"

	"github.com/swarmnet/swarmnet/model"
)

// maxBody is the size of the largest JSON request, in bytes. It has room for the largest secret in base64.
const maxBody = 4 << 20

// decode reads the request's JSON into v. An empty body leaves v as it is. It returns a warning for each key that has
// a value, and that v does not know.
func (c *call) decode(v any) (warnings []string, err error) {
	body, err := io.ReadAll(http.MaxBytesReader(c.ResponseWriter, c.req.Body, maxBody))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, fail(http.StatusRequestEntityTooLarge, "the request has more than %d MiB", maxBody>>20)
	} else if err != nil {
		return nil, invalid("cannot read the request: %v", err)
	}
	return decode(body, v)
}

func decode(body []byte, v any) (warnings []string, err error) {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, nil
	}
	var plain any
	if err := json.Unmarshal(body, v); err != nil {
		return nil, invalid("invalid JSON: %v", err)
	}
	_ = json.Unmarshal(body, &plain) // it leaves out numbers that are too large
	unknownKeys(plain, reflect.TypeOf(v), "", func(path string) {
		if len(warnings) < 20 {
			warnings = append(warnings, "swarmnet does not know "+path+", which has no effect")
		}
	})
	return warnings, nil
}

// unknownKeys reports the keys of decoded JSON that type t has no field for, unless their value is empty.
func unknownKeys(v any, t reflect.Type, path string, report func(path string)) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if list, ok := v.([]any); ok && t.Kind() == reflect.Slice {
		for _, e := range list {
			unknownKeys(e, t.Elem(), path, report)
		}
	}
	object, ok := v.(map[string]any)
	if !ok || t.Kind() != reflect.Struct && t.Kind() != reflect.Map {
		return
	}
	var fields []reflect.StructField
	if t.Kind() == reflect.Struct {
		fields = reflect.VisibleFields(t)
	}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		at := strings.TrimPrefix(path+"."+key, ".")
		i := slices.IndexFunc(fields, func(f reflect.StructField) bool {
			name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			return strings.EqualFold(name, key) || name == "" && strings.EqualFold(f.Name, key)
		})
		switch value := reflect.ValueOf(object[key]); {
		case t.Kind() == reflect.Map:
			unknownKeys(object[key], t.Elem(), at, report)
		case i >= 0:
			unknownKeys(object[key], fields[i].Type, at, report)
		case !value.IsValid() || value.IsZero():
		case value.Kind() != reflect.Map && value.Kind() != reflect.Slice || value.Len() > 0:
			report(at)
		}
	}
}

// login returns the login of the header X-Registry-Auth for a registry. Without one it returns the zero value.
func (c *call) login(host string) (model.Login, error) {
	header := strings.NewReplacer("+", "-", "/", "_", "=", "").Replace(c.req.Header.Get("X-Registry-Auth"))
	text, err := base64.RawURLEncoding.DecodeString(header)
	var auth registry.AuthConfig
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &auth)
	}
	if err != nil {
		return model.Login{}, invalid("the header X-Registry-Auth is not JSON in base64")
	}
	return loginOf(auth, host), nil
}

func loginOf(auth registry.AuthConfig, host string) model.Login {
	if pair, err := base64.StdEncoding.DecodeString(auth.Auth); err == nil && auth.Password == "" {
		auth.Username, auth.Password, _ = strings.Cut(string(pair), ":")
	}
	if auth.Password == "" && auth.IdentityToken == "" {
		return model.Login{}
	}
	return model.Login{
		Registry: host, Username: auth.Username, Password: auth.Password, IdentityToken: auth.IdentityToken,
	}
}
