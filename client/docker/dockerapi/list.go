package dockerapi

import (
	"context"
	"encoding/json"
	"io"
	"net/http"

	"google.golang.org/grpc"
)

// pageSize is the number of objects that are requested at a time. The gRPC API also limits the bytes of a page.
const pageSize = 1000

// eachPage calls a List method, and passes each page to take before it requests the next. token points into req.
func eachPage[Req any, Page interface{ GetNextPageToken() string }](ctx context.Context,
	method func(context.Context, Req, ...grpc.CallOption) (Page, error), req Req, token *string, take func(Page) error,
) error {
	for {
		page, err := method(ctx, req)
		if err != nil {
			return err
		}
		*token = page.GetNextPageToken()
		if err := take(page); err != nil || *token == "" {
			return err
		}
	}
}

// list is an answer with a JSON array, which is written element by element. It begins with the first element, so an
// error before that still gets its status.
type list struct {
	c             *call
	before, after string // the JSON around the array
	sent          int
}

func (c *call) list() *list { return &list{c: c} }

func send[T any](l *list, items ...T) error {
	for i := range items {
		data, err := json.Marshal(&items[i])
		if err != nil {
			return err
		}
		if l.sent == 0 {
			l.begin()
		} else {
			_, _ = io.WriteString(l.c, ",") // the next write fails, too
		}
		l.sent++
		if _, err := l.c.Write(data); err != nil {
			return err
		}
	}
	return nil
}

func (l *list) begin() {
	l.c.Header().Set("Content-Type", "application/json")
	_ = l.c.reply(http.StatusOK, nil)
	_, _ = io.WriteString(l.c, l.before+"[")
}

// end completes the answer, unless the list has failed with err.
func (l *list) end(err error) error {
	if err != nil {
		return err
	}
	if l.sent == 0 {
		l.begin()
	}
	_, err = io.WriteString(l.c, "]"+l.after+"\n")
	return err
}
