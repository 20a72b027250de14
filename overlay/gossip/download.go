package gossip

import (
	"cmp"
	"maps"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// A node downloads offered batches from one peer at a time, and pulls the next page when the last has arrived. So it
// keeps all progress, and only one page is on its line.

const (
	// ownersPerPage is the number of owners whose pulls fit into one packet.
	ownersPerPage = 16
	// quickTicks is the time within which a page does not delay other traffic noticeably.
	quickTicks = 3
	// On a narrow line, the average pause after a page is as long as that has taken, but at most maxPause ticks.
	maxPause = 20
	// The timeout of a page follows the ticks that the last one took, and doubles with each repeat of the pull. As in TCP,
	// a repeated pull gives no sample, because it may have been lost (RFC 6298 section 3).
	maxPageTimeout, maxPageRepeats = 150, 4
)

// download is the state of this node's download.
type download struct {
	wanted map[model.NodeID]bool // owners; they get no other pulls
	source model.NodeID
	// alternative is the last other peer that has made an offer, or empty.
	alternative model.NodeID
	pageSize    int
	fastest     uint64 // ticks that the source's fastest page has taken; 0 before the first one
	timeout     uint64 // ticks after which a pull is repeated

	// The current page:
	pulls       []OwnerHead // nil during a pause
	pausedUntil uint64      // tick
	pulledAt    uint64      // tick of the last pull
	repeats     int
}

// wants reports whether an owner is part of a download, which may be nil.
func (d *download) wants(owner model.NodeID) bool { return d != nil && d.wanted[owner] }

// useSource continues with the smallest page, because the line to a new source is unknown.
func (d *download) useSource(peer model.NodeID) {
	d.source, d.alternative = peer, ""
	d.pageSize, d.fastest = minPage, 0
}

// adapt chooses the size of the next page from the ticks that the last one took. On a long line, a larger page takes
// hardly more time. On a narrow one, it only makes the queue longer in which probes and requests wait.
func (d *download) adapt(took uint64) (mayBeNarrow bool) {
	lastSize := d.pageSize
	d.fastest = min(cmp.Or(d.fastest, took), took)
	if took <= max(quickTicks, d.fastest*3/2) {
		d.pageSize = min(2*d.pageSize, maxPage)
	} else {
		d.pageSize = max(d.pageSize/2, minPage)
	}
	return took > quickTicks && min(lastSize, d.pageSize) == minPage
}

// takePage starts, continues or ends the download after an offer, or after a page whose batches have been taken.
func (s *Speaker) takePage(m Message) []Out {
	if s.download == nil {
		s.download = &download{wanted: map[model.NodeID]bool{}, timeout: cmp.Or(s.pageTimeout, repeatTicks)}
		s.download.useSource(m.From)
	}
	d := s.download
	senderHasMore := s.noteOfferedHeads(m)
	if senderHasMore && m.From != d.source {
		d.alternative = m.From
	}
	// A late page from a former source counts too, if it is the first copy.
	progressed := len(m.Batches) > 0 && slices.ContainsFunc(d.pulls, func(h OwnerHead) bool { return s.Head(h.Owner) != h.Head })
	answered := progressed || slices.ContainsFunc(d.pulls, func(h OwnerHead) bool { return !d.wanted[h.Owner] })
	isNew := d.pulls == nil && d.pausedUntil == 0

	took, mayBeNarrow := max(1, s.tick-d.pulledAt), false
	switch {
	case !progressed:
	case d.repeats > 0: // the page has taken at least that long
		mayBeNarrow = took > quickTicks
	default:
		s.pageTimeout = min(repeatTicks+3*took, maxPageTimeout)
		d.timeout = s.pageTimeout
		mayBeNarrow = d.adapt(took)
	}
	switch {
	case len(d.wanted) == 0:
		s.download = nil
	case mayBeNarrow:
		// Let the line's queue drain. If it is the source's upload, then other nodes share it. The pause varies, so that
		// some of them finish early and serve the others.
		d.pulls, d.pausedUntil = nil, s.tick+1+s.rnd.Uint64N(2*min(took, maxPause))
	case isNew || answered:
		return s.pullNextPage()
	}
	// A further offer, or the second copy of a page, causes no pull. That would double the traffic from now on.
	return nil
}

// noteOfferedHeads adds the owners to the download of which a message's sender has more, and removes those of which the
// source has no more. Only then is a head announced, because an older release would answer it with all the rest.
func (s *Speaker) noteOfferedHeads(m Message) (senderHasMore bool) {
	d := s.download
	refused := map[model.NodeID]bool{} // their batches would fill every page
	for _, b := range m.Batches {
		refused[b.Batch.Owner] = b.Batch.head().Compare(s.Head(b.Batch.Owner)) > 0
	}
	for _, h := range m.Heads {
		switch {
		case !s.Knows(h.Owner) || refused[h.Owner]:
			delete(d.wanted, h.Owner)
		case h.Head.Compare(s.Head(h.Owner)) > 0:
			d.wanted[h.Owner], senderHasMore = true, true
			delete(s.pulled, h.Owner)
		case m.From == d.source && d.wanted[h.Owner]:
			delete(d.wanted, h.Owner)
			if s.chains[h.Owner] != nil {
				s.announceHead(h.Owner)
			}
		}
	}
	return senderHasMore
}

func (s *Speaker) pullNextPage() []Out {
	d := s.download
	d.repeats, d.pausedUntil = 0, 0
	return s.pullPage()
}

func (s *Speaker) pullPage() []Out {
	d := s.download
	owners := slices.Sorted(maps.Keys(d.wanted))
	d.pulls, d.pulledAt = nil, s.tick
	for _, owner := range owners[:min(len(owners), ownersPerPage)] {
		d.pulls = append(d.pulls, OwnerHead{Owner: owner, Head: s.Head(owner)})
	}
	return s.toAll([]model.NodeID{d.source}, Message{Pulls: d.pulls, PageSize: d.pageSize})
}

// pullDuePage pulls a page after a pause, or again after its timeout, from another peer if there is one. It gives up the
// download after a few repeats. The next offer resumes it.
func (s *Speaker) pullDuePage() []Out {
	d := s.download
	if d == nil {
		return nil
	}
	paused := d.pulls == nil
	switch {
	case paused && s.tick < d.pausedUntil:
	case paused:
		if d.alternative != "" {
			d.useSource(d.alternative)
		}
		return s.pullNextPage()
	case s.tick-d.pulledAt < d.timeout:
	case d.repeats == maxPageRepeats:
		s.download = nil
	default:
		d.repeats++
		d.timeout = min(2*d.timeout, maxPageTimeout)
		d.useSource(cmp.Or(d.alternative, d.source))
		return s.pullPage()
	}
	return nil
}

// dropDownloadFrom ends the download from a peer that is lost, so that the next offer resumes it without a timeout.
func (s *Speaker) dropDownloadFrom(peer model.NodeID) {
	if s.download != nil && s.download.source == peer {
		s.download = nil
	}
}
