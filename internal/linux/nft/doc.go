// Package nft changes nftables tables to a desired state over nfnetlink. Observe reads a table, Diff computes the
// differences, and one transaction applies them. So a packet passes either the old rules or the new ones.
//
// A rule is identified by a digest of its expressions in its comment, because the kernel does not always return
// expressions as they were sent. nftables increments a generation with each transaction. If it is unchanged, no
// program has changed anything. Then a pass only costs one small request.
//
// The package uses the expressions of google/nftables, but not its connection. That library cannot encode directional
// conntrack zones, and its rules take no expressions but its own.
package nft
