package nl

// IdleTCPKey is the time in seconds for which conntrack keeps an idle TCP connection.
const IdleTCPKey = "net/netfilter/nf_conntrack_tcp_timeout_established"

// KeepIdleTCP keeps idle connections for five days, the kernel's default. If the entry of a connection were deleted,
// its packets would lose their translation. RFC 5382 section 5 (REQ-5) demands at least two hours and four minutes.
var KeepIdleTCP = [2]string{IdleTCPKey, "432000"}

// ForgetResetTCP makes conntrack in a sandbox delete a connection as soon as it is reset. By default, the entry stays
// for ten seconds. If the sandbox reconnects from the same port in this time, the kernel would use the old entry, and
// the new connection would reach the old task. A new entry is only created if the client itself sent the reset, or if
// one side had closed the connection (nf_conntrack_tcp_packet in net/netfilter/nf_conntrack_proto_tcp.c).
//
// The fabric must not use this setting, because it must not delete entries before the host does, and the host's
// settings are not ours. Otherwise, the first packet of a new connection to another task could get a reply that
// belongs to the old connection. The host considers that reply invalid as long as it has the old entry.
var ForgetResetTCP = [2]string{"net/netfilter/nf_conntrack_tcp_timeout_close", "0"}

// LiberalTCP makes conntrack translate segments that lie outside the window, too. By default such a segment is invalid
// and keeps its addresses. It then finds no socket, and the kernel's reset ends the connection at the other side.
var LiberalTCP = [2]string{"net/netfilter/nf_conntrack_tcp_be_liberal", "1"}
