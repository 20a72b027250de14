package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	"github.com/swarmnet/swarmnet/internal/storage/volumetar"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// queuedParts is both ends of a transfer.
type queuedParts struct {
	pb.Transfer_ImportVolumeServer
	parts []*pb.VolumePart
}

func (*queuedParts) Context() context.Context { return context.Background() }

func (q *queuedParts) Send(part *pb.VolumePart) error {
	part.Data = slices.Clone(part.GetData())
	part.Listing = slices.Clone(part.GetListing())
	q.parts = append(q.parts, part)
	return nil
}

func (q *queuedParts) Recv() (*pb.VolumePart, error) {
	if len(q.parts) == 0 {
		return nil, io.EOF
	}
	part := q.parts[0]
	q.parts = q.parts[1:]
	return part, nil
}

func TestImportsAreVerified(t *testing.T) {
	for _, c := range []struct {
		later, want string // later is the file's content after it was sent
		lostListing bool
		lostParts   int
	}{
		{later: "sent", want: "<nil>"},
		{later: "else", want: `"./rows" has other content`},
		{later: "else", want: "not confirmed", lostListing: true},
		{later: "sent", want: "not confirmed", lostParts: 1},
		{later: "sent", want: "not confirmed", lostParts: 3},
	} {
		dir := t.TempDir()
		q := new(queuedParts)
		send := chunks.Writer(func(p []byte) error { return q.Send(&pb.VolumePart{Data: p}) })
		err := errors.Join(os.WriteFile(dir+"/rows", []byte("sent"), 0o600), volumetar.Pack(t.Context(), send, dir),
			os.WriteFile(dir+"/rows", []byte(c.later), 0o600), sendChecksums(q, dir))
		if err != nil {
			t.Fatal(err)
		}
		q.parts = q.parts[:len(q.parts)-c.lostParts]
		if c.lostListing {
			q.parts = slices.DeleteFunc(q.parts, func(p *pb.VolumePart) bool { return p.GetListing() != nil })
		}
		if err := receiveVolume(q, t.TempDir(), nil, nil); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
