package process

import "time"

// hold is the work of a shim without a command. It keeps the resolver's sockets open until it is told to stop.
func (s *shim) hold() {
	s.mu.Lock()
	s.running(s.rec.ShimPID, time.Now())
	s.mu.Unlock()
	shrink()
	<-s.stopped
	s.end(0, nil)
}
