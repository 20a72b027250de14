package session

import (
	"context"
	"log/slog"
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/internal/testing/panictest"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestPanicInAnAnswerReachesTheManagerAsAnError(t *testing.T) {
	panictest.Expect(t, 1)
	s := &Session{cfg: Config{
		Logger: slog.New(slog.DiscardHandler),
		Usage:  func(context.Context) (*pb.NodeUsage, error) { panic("bug") },
	}}
	s.answer(t.Context(), &pb.Question{What: &pb.Question_Usage{Usage: &pb.ListUsageRequest{}}})
	if len(s.answers) != 1 || !strings.Contains(s.answers[0].GetError(), "bug") {
		t.Errorf("the answers are %v", s.answers)
	}
}
