package controlapi

import (
	"context"
	"fmt"
	"iter"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/manager/state"
)

// pageRoom ends a page that has reached this size, in bytes. With one more object, it is still below 4 MiB, the
// default limit of gRPC clients.
const pageRoom = 2 << 20

// page is one page of a list.
type page struct {
	v    *state.State // the same for all pages of a list
	size int          // maximum number of objects; 0: no limit, neither of their number nor of their size
	skip int          // number of objects on the previous pages
	next string       // token for the next page
}

type pageRequest interface {
	GetPageSize() uint32
	GetPageToken() string
}

// page returns an empty page with the state that the request refers to.
func (s *Server) page(ctx context.Context, req pageRequest) (p *page, err error) {
	p = &page{size: int(req.GetPageSize())}
	token := req.GetPageToken()
	if token == "" {
		p.v, err = s.read(ctx)
		return p, err
	}
	rev, skip, _ := strings.Cut(token, ".")
	revision, err := strconv.ParseUint(rev, 10, 64)
	if err == nil {
		p.skip, err = strconv.Atoi(skip)
	}
	if err != nil || p.skip < 0 {
		return nil, status.Errorf(codes.InvalidArgument, "page_token %q: the next_page_token of an answer is wanted", token)
	}
	p.v = s.kept.at(revision)
	if p.v != nil {
		return p, nil
	}
	if p.v, err = s.read(ctx); err != nil { // another manager sent the previous page
		return nil, err
	}
	if p.v.Revision() != revision {
		return nil, status.Errorf(codes.OutOfRange, "the rest of the list at revision %d is not retained any more: list again from the first page", revision)
	}
	return p, nil
}

// fillPage passes the objects of the page to add, which returns the size of their messages. all must have the same objects
// for each page of a list.
func fillPage[T any](s *Server, p *page, all iter.Seq[T], add func(T) int) {
	n, room := 0, pageRoom
	for v := range all {
		n++
		if n <= p.skip {
			continue
		}
		if p.size > 0 && (n > p.skip+p.size || room <= 0) {
			p.next = fmt.Sprintf("%d.%d", p.v.Revision(), n-1)
			s.kept.keep(p.v, p.skip == 0)
			return
		}
		room -= add(v)
	}
	if p.skip > 0 {
		s.kept.finish(p.v.Revision())
	}
}

// into returns a function for fillPage that converts objects and appends them to out.
func into[T any, M proto.Message](out *[]M, to func(T) M) func(T) int {
	return func(v T) int {
		m := to(v)
		*out = append(*out, m)
		return proto.Size(m)
	}
}
