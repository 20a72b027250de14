// Package nl accesses rtnetlink(7) in one network namespace: links, addresses, routes, rules, neighbours and FDB
// entries. It has its own types, and no other package imports vishvananda/netlink. It repeats interrupted dumps, and
// sends long lists of neighbours in few system calls.
package nl
