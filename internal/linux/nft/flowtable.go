package nft

import (
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nl"
)

// Flowtable forwards the connections that Offload has added, as soon as their packets arrive on one of the devices
// (Documentation/networking/nf_flowtable.rst). If it changes, its table is replaced, and all connections leave it.
type Flowtable struct {
	Name     string
	Priority int32    // among the chains of HookIngress
	Devices  []string // ordered; at most MaxDevices. Recent kernels take "PREFIX*" for present and future ones
}

// From linux/netfilter.h and linux/netfilter/nf_tables.h.
const (
	// HookIngress is NF_INET_INGRESS. Its chains need a Device.
	HookIngress = 5
	// MaxDevices is the number of devices that the kernel accepts for a new flowtable.
	MaxDevices = 255

	flowtableTable, flowtableName, flowtableHook = 1, 2, 3
	hookNumber, hookPriority, hookDevices        = 1, 2, 3
	deviceName, devicePrefix                     = 1, 2
)

func (f Flowtable) equal(o Flowtable) bool {
	return f.Name == o.Name && f.Priority == o.Priority && slices.Equal(f.Devices, o.Devices)
}

func addFlowtableMessage(t Table, f Flowtable) message {
	var devices [][]byte
	for _, name := range f.Devices {
		if prefix, ok := strings.CutSuffix(name, "*"); ok {
			devices = append(devices, text(devicePrefix, prefix))
		} else {
			devices = append(devices, text(deviceName, name))
		}
	}
	return newMessage(unix.NFT_MSG_NEWFLOWTABLE, unix.NLM_F_CREATE, t.Family,
		text(flowtableTable, t.Name), text(flowtableName, f.Name),
		nest(flowtableHook, num(hookNumber, unix.NF_NETDEV_INGRESS), num(hookPriority, uint32(f.Priority)),
			nest(hookDevices, devices...)))
}

func (c *Conn) observeFlowtables(t *Table) error {
	return c.ask(unix.NFT_MSG_GETFLOWTABLE, unix.NLM_F_DUMP, t.Family, func(body []byte) {
		hook := nl.Nested(body, flowtableHook)
		f := Flowtable{Name: str(nl.Nested(body, flowtableName)), Priority: int32(u32(nl.Nested(hook, hookPriority)))}
		nl.EachAttr(nl.Nested(hook, hookDevices), func(typ uint16, b []byte) {
			name := str(b)
			if typ == devicePrefix {
				name += "*"
			}
			f.Devices = append(f.Devices, name)
		})
		slices.Sort(f.Devices)
		t.Flowtables = append(t.Flowtables, f)
	}, text(flowtableTable, t.Name))
}

// Offload is `flow add @flowtable`.
func Offload(flowtable string) Part { return part(&expr.FlowOffload{Name: flowtable}) }

// OneIn is `numgen random mod N 0`.
func OneIn(n uint32) Part { return part(FieldRandom(n).load(reg0), compare(expr.CmpOpEq, native(0))) }

// OIFIs is `oif NAME`. See IIFIsNot.
func OIFIs(index int) Part {
	return part(&expr.Meta{Key: expr.MetaKeyOIF, Register: reg0}, compare(expr.CmpOpEq, native(uint32(index))))
}

// CTMarkIs is `ct mark VALUE`.
func CTMarkIs(value uint32) Part {
	return part(&expr.Ct{Key: expr.CtKeyMARK, Register: reg0}, compare(expr.CmpOpEq, native(value)))
}

// RoutedBack is `fib saddr . iif oif != 0`: the route to the packet's source leads through its interface.
func RoutedBack() Part {
	return part(&expr.Fib{Register: reg0, FlagSADDR: true, FlagIIF: true, ResultOIF: true},
		compare(expr.CmpOpNeq, native(0)))
}

// FieldConstant is a value in a key.
func FieldConstant(b []byte) field {
	return field{func(r uint32) expr.Any { return &expr.Immediate{Register: r, Data: b} }, uint32(len(b)+3) / 4}
}

// PortsToMark is `meta mark set @th,0,32 @th,0,32 set 0`, and PortsFromMark `@th,0,32 set meta mark`. Neither updates
// checksums, because the second restores the packet.
func PortsToMark() Part {
	return part(&expr.Payload{DestRegister: reg0, Base: expr.PayloadBaseTransportHeader, Len: 4},
		&expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: reg0},
		&expr.Immediate{Register: reg0, Data: native(0)}, writePorts)
}
func PortsFromMark() Part { return part(&expr.Meta{Key: expr.MetaKeyMARK, Register: reg0}, writePorts) }

var writePorts = &expr.Payload{
	OperationType: expr.PayloadWrite, SourceRegister: reg0, Base: expr.PayloadBaseTransportHeader, Len: 4,
}
