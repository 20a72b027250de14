package wire

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// decoder keeps the first error, so that converters need no error handling for each field.
type decoder struct{ err error }

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

// decode calls one converter and returns its result with the first error.
func decode[M, T any](f func(*decoder, M) T, m M) (T, error) {
	var d decoder
	v := f(&d, m)
	if d.err != nil {
		var zero T
		return zero, d.err
	}
	return v, nil
}

func each[M, T any](in []M, f func(M) T) []T {
	if len(in) == 0 {
		return nil
	}
	out := make([]T, len(in))
	for i, m := range in {
		out[i] = f(m)
	}
	return out
}

func decodeEach[M, T any](d *decoder, in []M, f func(*decoder, M) T) []T {
	return each(in, func(m M) T { return f(d, m) })
}

// enumTo converts an enumeration value. The value in proto is one higher, because 0 means unspecified there.
func enumTo[P ~int32, T ~uint8](v T) P { return P(v) + 1 }

// enumFrom is the inverse of enumTo. last is the highest valid Go value.
func enumFrom[T ~uint8, P ~int32](d *decoder, what string, v P, last T) T {
	if v == 0 {
		return 0
	}
	if v < 0 || v-1 > P(last) {
		d.fail("%s has the unknown value %d", what, v)
		return 0
	}
	return T(v - 1)
}

// EnumsFromProto converts the values of a filter. last is the highest valid Go value. An unspecified value is an error.
func EnumsFromProto[T ~uint8, P ~int32](what string, in []P, last T) ([]T, error) {
	return decode(func(d *decoder, in []P) []T {
		return each(in, func(v P) T {
			if v == 0 {
				d.fail("%s has an unspecified value", what)
			}
			return enumFrom(d, what, v, last)
		})
	}, in)
}

func (d *decoder) port(what string, v uint32) uint16 { return uint16(d.max(what, v, 1<<16-1)) }

func (d *decoder) max(what string, v, most uint32) uint32 {
	if v > most {
		d.fail("%s is %d, more than %d", what, v, most)
		return 0
	}
	return v
}

func addrTo(a netip.Addr) []byte { return a.AsSlice() }

func (d *decoder) addr(what string, b []byte) netip.Addr {
	if len(b) == 0 {
		return netip.Addr{}
	}
	a, ok := netip.AddrFromSlice(b)
	if !ok {
		d.fail("%s is an address of %d bytes", what, len(b))
	}
	return a
}

func macTo(m model.MAC) []byte {
	if m.IsZero() {
		return nil
	}
	return m[:]
}

func (d *decoder) mac(what string, b []byte) (m model.MAC) {
	switch len(b) {
	case 0:
	case len(m):
		m = model.MAC(b)
	default:
		d.fail("%s has %d bytes", what, len(b))
	}
	return m
}

func prefixTo(p netip.Prefix) *pb.Prefix {
	if !p.IsValid() {
		return nil
	}
	return &pb.Prefix{Addr: addrTo(p.Addr()), Bits: uint32(p.Bits())}
}

func (d *decoder) prefix(what string, m *pb.Prefix) netip.Prefix {
	if len(m.GetAddr()) == 0 && m.GetBits() == 0 {
		return netip.Prefix{}
	}
	a := d.addr(what, m.GetAddr())
	if !a.IsValid() || m.GetBits() > uint32(a.BitLen()) {
		d.fail("%s is not a prefix: %d bytes, length %d", what, len(m.GetAddr()), m.GetBits())
		return netip.Prefix{}
	}
	return netip.PrefixFrom(a, int(m.GetBits()))
}

func addrsTo(in map[string]netip.Addr) map[string][]byte {
	if len(in) == 0 {
		return nil
	}
	out := make(map[string][]byte, len(in))
	for k, a := range in {
		out[k] = addrTo(a)
	}
	return out
}

func (d *decoder) addrs(what string, in map[string][]byte) map[string]netip.Addr {
	if len(in) == 0 {
		return nil
	}
	out := make(map[string]netip.Addr, len(in))
	for k, b := range in {
		out[k] = d.addr(what, b)
	}
	return out
}

func timeTo(t time.Time) *timestamppb.Timestamp {
	if t.IsZero() {
		return nil
	}
	return timestamppb.New(t)
}

func (d *decoder) time(what string, m *timestamppb.Timestamp) time.Time {
	if m == nil {
		return time.Time{}
	}
	if err := m.CheckValid(); err != nil {
		d.fail("%s is not a time: %v", what, err)
		return time.Time{}
	}
	return m.AsTime()
}

func durationTo(v time.Duration) *durationpb.Duration {
	if v == 0 {
		return nil
	}
	return durationpb.New(v)
}

func (d *decoder) duration(what string, m *durationpb.Duration) time.Duration {
	if m == nil {
		return 0
	}
	// The message has a wider range than time.Duration. AsDuration then returns the nearest limit, so compare the
	// results.
	v := m.AsDuration()
	if err := m.CheckValid(); err != nil {
		d.fail("%s is not a duration: %v", what, err)
		return 0
	}
	if back := durationpb.New(v); back.Seconds != m.Seconds || back.Nanos != m.Nanos {
		d.fail("%s is too long a duration", what)
		return 0
	}
	return v
}

// text replaces invalid UTF-8 in s. Texts from workloads and the kernel may contain any bytes, but proto strings may
// not.
func text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

// labels returns m, or nil if it is empty.
func labels(m map[string]string) map[string]string {
	if len(m) == 0 {
		return nil
	}
	out := make(map[string]string, len(m))
	for k, v := range m {
		out[k] = v
	}
	return out
}

func octets(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	return append([]byte(nil), b...)
}

func words(in []string) []string {
	if len(in) == 0 {
		return nil
	}
	return append([]string(nil), in...)
}

func metaTo(m model.Meta) *pb.Meta {
	return &pb.Meta{Created: m.Created, Updated: m.Updated, CreatedAt: timeTo(m.CreatedAt), UpdatedAt: timeTo(m.UpdatedAt)}
}

func (d *decoder) meta(m *pb.Meta) model.Meta {
	return model.Meta{
		Created: m.GetCreated(), Updated: m.GetUpdated(),
		CreatedAt: d.time("meta.created_at", m.GetCreatedAt()), UpdatedAt: d.time("meta.updated_at", m.GetUpdatedAt()),
	}
}
