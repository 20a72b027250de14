// The two programs of the flow cache. `enter` sees the packets that arrive in the fabric, and `leave` the packets that
// it sends on. After a change of this file, run `make bpf`.
#include <stdbool.h>

#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/in.h>
#include <linux/ip.h>
#include <linux/pkt_cls.h>
#include <linux/tcp.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

enum {
	PERIOD = 1000000000, // nanoseconds, after which a slot forgets what it has learned
	SLOT_BITS = 14,
	NO_SLOT = 1 << SLOT_BITS,
	ALWAYS_FITS = 576,  // RFC 791
	PLAIN_IPV4 = 0x45,  // the version, and the length of a header without options
	FRAGMENTS = 0x3fff, // the flag "more fragments", and the offset
	USUAL_PATH = TC_ACT_UNSPEC,
	IP_CHECK_AT = ETH_HLEN + offsetof(struct iphdr, check),
	TCP_CHECK_AT = ETH_HLEN + sizeof(struct iphdr) + offsetof(struct tcphdr, check),
	HEADERS = ETH_HLEN + sizeof(struct iphdr) + sizeof(struct tcphdr),
};

// header has all that the fabric reads or changes in a packet of an open connection, in the byte order of the packet.
union header {
	struct {
		__u32 device, macs[3], source, destination, ports;
		__u32 ttl; // with the protocol, because a checksum sums up pairs of bytes
	};
	__u64 words[4];
};

// segment tells a packet from the others with the same header. The fabric changes none of these fields.
struct segment {
	__u32 seq, ack, id;
	__u32 size; // of the IP packet on a wire; 0: there is no packet
};

// change is what the fabric has done to a packet.
struct change {
	union header after;
	__u32 mark;
	__u32 address_diff, ip_diff; // for the checksums
};

// slot follows one direction of one connection for a PERIOD. slots.go reads it.
struct slot {
	struct bpf_spin_lock lock;
	__u32 generation;
	__u64 until;
	union header before;
	struct change change;
	struct segment awaited; // the packet from which `leave` learns the change
	__u32 largest;          // of the packets that the change applies to; 0: nothing is learned
	__u16 packets;          // that have taken the usual path, up to busy_after
	__u16 closed;
};

// A header has only one possible slot. That is cheaper than a hash table, and the loser of a collision merely stays on
// the usual path.
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1 << SLOT_BITS);
	__type(key, __u32);
	__type(value, struct slot);
} slots SEC(".maps");

// A packet crosses the fabric on one CPU. So `enter` can tell `leave` here which slot awaits the packet.
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} learning SEC(".maps");

volatile const __u16 busy_after = 1; // the daemon sets it before it loads the programs
volatile __u32 generation;           // the daemon raises it to empty the cache

// A test compares this with the source, because `go build` does not compile it.
const char source_sha256[] SEC("source") = SOURCE_SHA256;
const char license_name[] SEC("license") = "Apache-2.0";

// ip_of returns the IP header of a whole TCP segment over IPv4, and NULL for all other packets.
static __always_inline struct iphdr *ip_of(struct __sk_buff *skb)
{
	if (skb->protocol != bpf_htons(ETH_P_IP) || skb->vlan_present)
		return NULL;
	if ((void *)(long)skb->data + HEADERS > (void *)(long)skb->data_end)
		bpf_skb_pull_data(skb, HEADERS); // a network card may have left the headers in a page
	void *frame = (void *)(long)skb->data;
	if (frame + HEADERS > (void *)(long)skb->data_end)
		return NULL;
	struct iphdr *ip = frame + ETH_HLEN;
	bool whole = !(ip->frag_off & bpf_htons(FRAGMENTS));
	return *(__u8 *)ip == PLAIN_IPV4 && ip->protocol == IPPROTO_TCP && whole ? ip : NULL;
}

static __always_inline union header header_of(struct __sk_buff *skb, struct iphdr *ip)
{
	__u32 *macs = (void *)ip - ETH_HLEN;
	return (union header){
		.device = skb->ifindex,
		.macs = {macs[0], macs[1], macs[2]},
		.source = ip->saddr,
		.destination = ip->daddr,
		.ports = *(__u32 *)(ip + 1),
		.ttl = *(__u16 *)&ip->ttl,
	};
}

// index_of is Fibonacci hashing.
static __always_inline __u32 index_of(const union header *header)
{
	const __u64 golden = 0x9e3779b97f4a7c15;
	__u64 hash = 0;
	for (int i = 0; i < 4; i++)
		hash = (hash ^ hash >> 32 ^ header->words[i]) * golden;
	return hash >> (64 - SLOT_BITS);
}

static __always_inline bool equal(const union header *a, const union header *b)
{
	return a->words[0] == b->words[0] && a->words[1] == b->words[1] && a->words[2] == b->words[2] &&
	       a->words[3] == b->words[3];
}

enum decision { PASS, LEARN, REPEAT };

// step counts a packet in its slot, whose lock the caller holds.
static __always_inline enum decision step(struct slot *slot, const union header *header, const struct tcphdr *tcp,
					  const struct segment *segment, __u64 now)
{
	bool same = equal(&slot->before, header);
	bool current = slot->generation == generation && now < slot->until;
	bool opens = tcp->syn, closes = tcp->fin || tcp->rst;
	if (!same && current && slot->largest)
		return PASS; // the slot serves another connection
	if (!same || !current || opens || closes) {
		// Conntrack and IPVS must see the last ACK. So a direction is not learned again after its FIN.
		slot->closed = closes || (slot->closed && same && !opens);
		slot->before = *header;
		slot->generation = generation;
		slot->until = now + PERIOD;
		slot->awaited.size = 0;
		slot->largest = 0;
		slot->packets = 0;
	}
	if (slot->closed || opens || !tcp->ack)
		return PASS;
	if (segment->size <= slot->largest) // a larger packet may exceed an MTU
		return REPEAT;
	if (slot->packets + 1 < busy_after) {
		slot->packets++;
		return PASS;
	}
	slot->awaited = *segment;
	return LEARN;
}

static __always_inline int repeat(struct __sk_buff *skb, struct iphdr *ip, const union header *before,
				  const struct change *change)
{
	const union header *after = &change->after;
	__u32 *macs = (void *)ip - ETH_HLEN;
	for (int i = 0; i < 3; i++)
		macs[i] = after->macs[i];
	ip->saddr = after->source;
	ip->daddr = after->destination;
	*(__u16 *)&ip->ttl = after->ttl;
	*(__u32 *)(ip + 1) = after->ports;
	bpf_l3_csum_replace(skb, IP_CHECK_AT, 0, change->ip_diff, 0);
	if (before->source != after->source || before->destination != after->destination)
		bpf_l4_csum_replace(skb, TCP_CHECK_AT, 0, change->address_diff, BPF_F_PSEUDO_HDR);
	if (before->ports != after->ports)
		bpf_l4_csum_replace(skb, TCP_CHECK_AT, before->ports, after->ports, sizeof after->ports);
	skb->mark = change->mark;
	return bpf_redirect(after->device, 0);
}

SEC("tc") int enter(struct __sk_buff *skb)
{
	struct iphdr *ip = ip_of(skb);
	if (!ip)
		return USUAL_PATH;
	struct tcphdr *tcp = (void *)(ip + 1);
	union header header = header_of(skb, ip);
	struct segment segment = {tcp->seq, tcp->ack_seq, ip->id, skb->len - ETH_HLEN};
	if (skb->gso_size)
		segment.size = sizeof *ip + tcp->doff * 4 + skb->gso_size;
	__u32 index = index_of(&header);
	struct slot *slot = bpf_map_lookup_elem(&slots, &index);
	if (!slot)
		return USUAL_PATH;
	__u64 now = bpf_ktime_get_ns();

	bpf_spin_lock(&slot->lock);
	enum decision decision = step(slot, &header, tcp, &segment, now);
	if (decision == REPEAT) {
		struct change change = slot->change;
		bpf_spin_unlock(&slot->lock);
		return repeat(skb, ip, &header, &change);
	}
	bpf_spin_unlock(&slot->lock);

	__u32 *awaiting = decision == LEARN ? bpf_map_lookup_elem(&learning, &(__u32){0}) : NULL;
	if (awaiting)
		*awaiting = index;
	return USUAL_PATH;
}

SEC("tc") int leave(struct __sk_buff *skb)
{
	__u32 *awaiting = bpf_map_lookup_elem(&learning, &(__u32){0});
	if (!awaiting || *awaiting == NO_SLOT)
		return USUAL_PATH;
	__u32 index = *awaiting;
	*awaiting = NO_SLOT;
	struct slot *slot = bpf_map_lookup_elem(&slots, &index);
	struct iphdr *ip = ip_of(skb);
	if (!slot || !ip)
		return USUAL_PATH;
	struct tcphdr *tcp = (void *)(ip + 1);
	if (tcp->rst)
		return USUAL_PATH; // a rule has refused the packet
	struct segment segment = {tcp->seq, tcp->ack_seq, ip->id};
	struct change change = {.after = header_of(skb, ip), .mark = skb->mark};
	union header before = slot->before; // without the lock, under which no helper may run; it is compared below
	change.address_diff = bpf_csum_diff(&before.source, 8, &change.after.source, 8, 0);
	change.ip_diff = bpf_csum_diff(&before.ttl, 4, &change.after.ttl, 4, change.address_diff);
	// If a container has forwarded the packet meanwhile, it has entered again, by a device without `enter`.
	if (skb->ingress_ifindex != before.device)
		return USUAL_PATH;

	bpf_spin_lock(&slot->lock);
	const struct segment *awaited = &slot->awaited;
	bool is_awaited = awaited->size && awaited->seq == segment.seq && awaited->ack == segment.ack &&
			  awaited->id == segment.id;
	if (is_awaited && equal(&slot->before, &before)) {
		slot->change = change;
		slot->largest = awaited->size > ALWAYS_FITS ? awaited->size : ALWAYS_FITS;
	}
	bpf_spin_unlock(&slot->lock);
	return USUAL_PATH;
}
