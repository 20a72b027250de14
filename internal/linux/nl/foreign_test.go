package nl

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/testing/panictest"
)

func FuzzLinksAddressesAndRoutes(f *testing.F) {
	for typ, header := range map[uint16]int{
		unix.RTM_NEWLINK: unix.SizeofIfInfomsg, unix.RTM_NEWADDR: unix.SizeofIfAddrmsg,
		unix.RTM_NEWROUTE: unix.SizeofRtMsg, unix.RTM_NEWNEIGH: unix.SizeofNdMsg,
		unix.RTM_NEWNETCONF: 4, unix.RTM_NEWNSID: 4, unix.RTM_NEWRULE: unix.SizeofRtMsg,
	} {
		f.Add(typ, AppendAttr(make([]byte, header), 1, []byte{10, 0, 0, 1}))
		f.Add(typ, []byte{})
	}
	f.Fuzz(func(t *testing.T, typ uint16, body []byte) {
		linkEvent(typ, 0, body)
		new(Port).read(body)
		parseAddr(body)
		if len(body) >= unix.SizeofRtMsg { // as its caller checks
			parseRoute(body)
		}
		if !bytes.Contains(body, []byte(tableOf(body))) {
			t.Error("a foreign table counts as ours")
		}
	})
}

func FuzzFlow(f *testing.F) {
	tuple := AppendAttr(nil, ctaTupleIP, AppendAttr(nil, ctaSrc4, []byte{10, 0, 0, 1}))
	tuple = AppendAttr(tuple, ctaTupleProto, AppendAttr(nil, ctaSrcPort, []byte{0, 80}))
	f.Add(AppendAttr(AppendAttr(nil, ctaTupleReply, tuple), ctaMark, []byte{1}))
	f.Fuzz(func(t *testing.T, attrs []byte) {
		name := flowName(append(make([]byte, sizeofNfgenmsg), attrs...))
		flow, named := parseFlow(attrs), parseFlow(name[sizeofNfgenmsg:])
		if flow.ReplySrc != named.ReplySrc || flow.ReplyDst != named.ReplyDst {
			t.Errorf("%+v would be deleted as %+v", flow, named)
		}
	})
}

func TestPanicOfTheLibraryFailsOnlyItsDump(t *testing.T) {
	panictest.Expect(t, 1)
	if _, err := dump("links", func() ([]Link, error) { panic("out of range") }); err == nil {
		t.Error("no error")
	}
}
