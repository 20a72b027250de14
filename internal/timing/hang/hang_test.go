package hang

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestRetriesShareAHungCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls Calls[int]
		answer := make(chan int)
		for range 3 {
			if _, ok := calls.Do("a", time.Second, func() int { return <-answer }); ok {
				t.Fatal("a hung call has a result")
			}
		}
		answer <- 1 // any other call would stay blocked, which fails the test
		synctest.Wait()
		if got, _ := calls.Do("a", time.Second, func() int { return 2 }); got != 2 {
			t.Errorf("the next call returns %d", got)
		}
	})
}
