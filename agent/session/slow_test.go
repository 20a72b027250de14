package session

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// Each manager gets the short timeout first, so that a node leaves a single slow one as fast as ever.
func TestSlowManagersGetMoreTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &manager{streams: make(chan *talk)}
		s := New(inMemory(t, func(s *grpc.Server) { pb.RegisterDispatcherServer(s, m) }, ""))
		go s.Run(t.Context())
		var waited []int // seconds
		for range 5 {
			unanswered := <-m.streams
			began := time.Now()
			<-unanswered.out.Context().Done()
			waited = append(waited, int(time.Since(began).Seconds()))
		}
		if want := []int{3, 3, 6, 12, 12}; !slices.Equal(waited, want) {
			t.Errorf("the node has waited %v s, want %v", waited, want)
		}
	})
}
