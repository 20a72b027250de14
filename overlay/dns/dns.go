// Package dns is the resolver in each sandbox, at 127.0.0.11. It answers queries for the names of package records and
// forwards all others.
package dns

import (
	"net/netip"

	"github.com/swarmnet/swarmnet/model"
	"github.com/swarmnet/swarmnet/overlay/dns/records"
)

// Address is the address of the resolver in each sandbox.
var Address = netip.MustParseAddrPort(model.ResolverAddr).Addr()

// TTL is the time in seconds for which a client may cache a name of the cluster.
const TTL = 3

// Records has the names on a node's networks.
type Records = records.Records

// Book computes Records after each change. See records.Book.
type Book = records.Book
