// Package floating chooses the node that holds a floating address. It is pure: each node steps one Election for each
// address, and package floating/kernel carries out the result.
//
// The LAN decides whether an address has a holder. The holder sends a heartbeat twice a second, and all candidates
// listen. If the heartbeats end, a candidate asks the LAN by ARP or NDP, and takes the address if nobody answers. The
// holder's kernel answers without its daemon, so a restart or a stall moves nothing. Gossip could not tell those from a
// power cut, and needs longer. A candidate's delay grows with its rank, and it waits while it hears another one ask. So
// few nodes send, however many there are.
//
// Two holders hear each other's heartbeats, and the weaker one yields: see Frame.beats. If only a kernel answers, it
// gets a dismissal, which it obeys by a rule of nftables.
//
// Switches limit, drop and answer ARP. So nodes also talk in frames of their own (Frame.Bare), ARP has a Budget, and
// only the answer to a unicast probe counts. If the LAN is silent although the holder runs, one of two links is broken:
// see Contact.
//
// Gossip has all that must be authentic or must last. With its Row a holder offers the address, a candidate with a
// better Fitness claims it, and a node finds the former holder that may know a connection. Other nodes have no row.
//
// In a cloud, no LAN can decide. The managers then choose the holder, and each node steps a Routed instead.
package floating
