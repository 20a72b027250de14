package redirect

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/internal/testing/kerneltest"
	"github.com/swarmnet/swarmnet/internal/testing/testwait"
	"github.com/swarmnet/swarmnet/model"
)

// A query reaches the resolver, and not a server on the wildcard address, until the file is closed.
func TestKernelRedirection(t *testing.T) {
	asked := netip.MustParseAddrPort(model.ResolverAddr)
	to := netip.AddrPortFrom(asked.Addr(), Port)
	for _, chain := range []nft.Chain{rewriting(asked, to), translating(asked, to)} {
		t.Run(chain.Base.Type, func(t *testing.T) {
			ns := kerneltest.NewNamespace(t)
			var resolver, own net.PacketConn
			var keep *os.File
			var err error
			ns.Do(func() error { keep, err = create(chain); return nil })
			if errors.Is(err, unix.EPERM) {
				t.Skip("this kernel lets no user namespace write into packets")
			}
			if err != nil {
				t.Fatal(err)
			}
			ns.Do(func() (err error) { resolver, err = net.ListenPacket("udp4", to.String()); return err })
			defer resolver.Close()
			ns.Do(func() (err error) { own, err = net.ListenPacket("udp4", ":53"); return err })
			defer own.Close()
			buf := make([]byte, 1)
			query := func(server net.PacketConn) (c net.Conn) {
				ns.Do(func() (err error) { c, err = net.Dial("udp4", asked.String()); return err })
				t.Cleanup(func() { c.Close() })
				c.SetDeadline(testwait.Deadline())
				server.SetDeadline(testwait.Deadline())
				c.Write(buf)
				_, from, err := server.ReadFrom(buf)
				if err != nil {
					t.Fatal(err)
				}
				server.WriteTo(buf, from)
				return c
			}
			if _, err := query(resolver).Read(buf); err != nil {
				t.Fatal(err)
			}
			keep.Close()
			query(own)
		})
	}
}
