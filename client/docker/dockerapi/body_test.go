package dockerapi

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/client/docker/dockerspec"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
)

func TestUnknownKeysWithAValueAreNamed(t *testing.T) {
	warnings, err := decode([]byte(`{"name":"a","Labels":{"any":"key"},"Empty":{},"Off":false,"None":null,"New":1,
		"TaskTemplate":{"ContainerSpec":{"Mounts":[{"target":"/a","Later":["x"]}]}}}`), new(dockerspec.ServiceSpec))
	var got []string
	for _, w := range warnings {
		got = append(got, strings.Fields(w)[4])
	}
	if want := "New, TaskTemplate.ContainerSpec.Mounts.Later,"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q, %v, want %s", warnings, err, want)
	}
}

func TestFiltersHaveTwoForms(t *testing.T) {
	for _, text := range []string{`{"label":{"b=2":true,"a":true},"name":{}}`, `{"label":["a","b=2"],"name":[]}`} {
		f, err := parseFilters(text)
		if err != nil || !reflect.DeepEqual(f, filter.Args{"label": {"a", "b=2"}}) {
			t.Fatalf("%s gives %v, %v", text, f, err)
		}
	}
}

// A body is refused as the client's fault, or gives a spec that can be shown.
func FuzzServiceRequest(f *testing.F) {
	f.Add([]byte(`{"Name":"a","TaskTemplate":{"ContainerSpec":{"Image":"a","Secrets":[null],"Ulimits":[null]}}}`))
	f.Add([]byte(`{"Mode":{"Replicated":{"Replicas":1e999}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var req dockerspec.ServiceSpec
		var spec model.ServiceSpec
		_, err := decode(body, &req)
		if err == nil {
			spec, _, err = dockerspec.FromDocker(req.Current(), spec)
		}
		if err != nil {
			if status, message := describe(err); status != http.StatusBadRequest {
				t.Errorf("refused with %d %s", status, message)
			}
			return
		}
		spec.DockerForm = dockerspec.Form(req, spec, model.ServiceSpec{})
		if back, _, err := dockerspec.FromDocker(dockerspec.ToDocker(spec), spec); spec.Validate() == nil &&
			(err != nil || !reflect.DeepEqual(back, spec)) {
			t.Errorf("written back, it is %v,\n%+v, want\n%+v", err, back, spec)
		}
	})
}

func FuzzFilters(f *testing.F) {
	f.Add(`{"label":{"a=b":true},"name":["(a"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		args, err := parseFilters(text)
		if err == nil {
			_, err = ops.NetworkFilters().Compile(args)
		}
		if err != nil {
			if status, message := describe(err); status != http.StatusBadRequest {
				t.Errorf("refused with %d %s", status, message)
			}
		}
	})
}
