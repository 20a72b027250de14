package model

import (
	"net/netip"
	"reflect"
	"testing"
	"time"
)

// PeerEndpoint.Equal and Endpoint.Equal name their fields, for speed. A node would miss the changes of a forgotten one.
func TestEqualOfEndpointsSeesEveryField(t *testing.T) {
	var changed PeerEndpoint
	var visit func(path string, field reflect.Value)
	visit = func(path string, field reflect.Value) {
		switch field.Interface().(type) {
		case time.Time:
			field.Set(reflect.ValueOf(time.Unix(1, 0)))
		case netip.Addr:
			field.Set(reflect.ValueOf(netip.IPv6Loopback()))
		default:
			if field.Kind() == reflect.Struct {
				for i := range field.NumField() {
					visit(path+"."+field.Type().Field(i).Name, field.Field(i))
				}
				return
			}
			setNonZero(t, path, field)
		}
		if changed.Equal(PeerEndpoint{}) {
			t.Errorf("Equal ignores %s", path)
		}
		field.SetZero()
	}
	visit("PeerEndpoint", reflect.ValueOf(&changed).Elem())
}

func setNonZero(t *testing.T, path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.Kind() == reflect.String:
		v.SetString("x")
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case v.Kind() == reflect.Array:
		setNonZero(t, path, v.Index(0))
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	default:
		t.Fatalf("the test cannot change %s, of type %s", path, v.Type())
	}
}
