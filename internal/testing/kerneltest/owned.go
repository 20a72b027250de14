package kerneltest

import (
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/netns"
)

// OwnTable creates an nftables table that belongs to this process until release is called. The kernel refuses changes
// by others with EPERM (NFT_TABLE_F_OWNER, Linux 5.12).
func (n *NS) OwnTable(family byte, name string) (release func()) {
	n.t.Helper()
	ns, err := netns.Open(n.Path)
	if err != nil {
		n.t.Fatal(err)
	}
	defer ns.Close()
	c, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{NetNS: ns.FD()})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { _ = c.Close() }) // it may have been released already
	const create, owner = netlink.Create, 2
	attrs, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: unix.NFTA_TABLE_NAME, Data: []byte(name + "\x00")},
		{Type: unix.NFTA_TABLE_FLAGS, Data: []byte{0, 0, 0, owner}},
	})
	if err != nil {
		n.t.Fatal(err)
	}
	message := func(typ netlink.HeaderType, flags netlink.HeaderFlags, family, resource byte, attrs []byte) netlink.Message {
		return netlink.Message{Header: netlink.Header{Type: typ, Flags: netlink.Request | flags}, Data: append([]byte{family, unix.NFNETLINK_V0, 0, resource}, attrs...)}
	}
	_, err = c.SendMessages([]netlink.Message{
		message(unix.NFNL_MSG_BATCH_BEGIN, 0, 0, unix.NFNL_SUBSYS_NFTABLES, nil),
		message(unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWTABLE, create|netlink.Acknowledge, family, 0, attrs),
		message(unix.NFNL_MSG_BATCH_END, 0, 0, unix.NFNL_SUBSYS_NFTABLES, nil),
	})
	if err == nil {
		_, err = c.Receive()
	}
	if err != nil {
		n.t.Fatalf("cannot own table %s: %v", name, err)
	}
	return func() { _ = c.Close() }
}
