package stackscope

import (
	"maps"
	"reflect"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestEveryFieldIsClassified(t *testing.T) {
	unseen := maps.Clone(refusedFields)
	for typ, names := range permittedFields {
		for name := range names {
			unseen[typ.Name()+"."+name] = ""
		}
	}
	var visit func(reflect.Type)
	visit = func(typ reflect.Type) {
		for typ.Kind() == reflect.Pointer || typ.Kind() == reflect.Slice || typ.Kind() == reflect.Map {
			typ = typ.Elem()
		}
		if typ.Kind() != reflect.Struct || !isOfModel(typ) {
			return
		}
		for f := range typ.Fields() {
			name := typ.Name() + "." + f.Name
			delete(unseen, name)
			_, isRefused := refusedFields[name]
			switch isPermitted := permittedFields[typ][f.Name]; {
			case isPermitted == isRefused:
				t.Errorf("add %s to either permittedFields or refusedFields: can it reach a host, or another stack?", name)
			case isPermitted:
				visit(f.Type)
			}
		}
	}
	visit(reflect.TypeFor[model.ServiceSpec]())
	visit(reflect.TypeFor[model.NetworkSpec]())
	for name := range unseen {
		t.Errorf("%s is classified, but no spec has it", name)
	}
}

func TestUnclassifiedFieldIsRefused(t *testing.T) {
	s := subject{Holder{Name: "ci"}, "service", "shop_web"}
	err := s.checkFields([]*model.Adoption{nil, {Resolver: true}})
	if err == nil || !strings.Contains(err.Error(), "may not set Adoption.") {
		t.Errorf("got %v", err)
	}
}
