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
// Gossip has all that must be authentic or must last. Only holders and former holders have a Row. With it a holder
// offers the address, and a node finds the former holder that may know a connection.
package floating
