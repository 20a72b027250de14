package ops

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// maxEdits bounds the attempts of one edit. Each lost attempt means that another client's has succeeded.
const maxEdits = 100

// RepeatEdit calls edit, which reads an object, changes it and writes it back. If the object was changed meanwhile, it
// calls edit again.
func RepeatEdit(ctx context.Context, edit func() error) error {
	for attempt := 1; ; attempt++ {
		err := edit()
		if wire.ErrorInfoOf(err).Reason != wire.ReasonVersionChanged || attempt == maxEdits {
			return err
		}
		if !wake.Sleep(ctx, rand.N(time.Duration(attempt)*5*time.Millisecond)) { // so that the clients spread out
			return err
		}
	}
}
