package lab

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/internal/lab/wireline"
)

// Line is the speed of the link of a node or home. The zero value is a link without delay or limit.
//
//	br0 ── NAME-far │ line │ NAME-near ── NAME-line ── NAME
type Line struct {
	RoundTrip time.Duration `json:",omitempty"` // half of it delays each direction
	Upload    int64         `json:",omitempty"` // bits per second; 0: unlimited
	// Queue is the longest time for which a packet waits for the upload. The default is DefaultQueue.
	Queue time.Duration `json:",omitempty"`
}

// DefaultQueue is the queue of a cheap DSL router.
const DefaultQueue = 1500 * time.Millisecond

const (
	maxLineDelay = 10 * time.Second
	minUpload    = 10_000
)

func (l Line) check() error {
	switch {
	case l.RoundTrip < 0 || l.RoundTrip > maxLineDelay:
		return fmt.Errorf("invalid round trip %v: expected 0 to %v", l.RoundTrip, maxLineDelay)
	case l.Queue < 0 || l.Queue > maxLineDelay:
		return fmt.Errorf("invalid queue %v: expected 0 to %v", l.Queue, maxLineDelay)
	case l.Upload != 0 && l.Upload < minUpload:
		return errors.New("an upload needs at least 10kbit")
	}
	return nil
}

// ParseRate returns the bits per second of a rate such as 500kbit or 2mbit.
func ParseRate(text string) (int64, error) {
	for unit, bits := range map[string]float64{"kbit": 1e3, "mbit": 1e6} {
		number, ok := strings.CutSuffix(strings.ToLower(text), unit)
		rate, err := strconv.ParseFloat(number, 64)
		if ok && err == nil && rate*bits >= minUpload && rate*bits <= 1e10 {
			return int64(rate * bits), nil
		}
	}
	return 0, fmt.Errorf("%q is not a rate: expected 10kbit to 10000mbit", text)
}

// Slow changes the link of a node or home. It lasts through cuts and reboots, and the zero Line ends it.
func (l *Lab) Slow(name string, line Line) error {
	if err := line.check(); err != nil {
		return err
	}
	_, err := ask(supervisorSocket(l.dir), request{Op: "slow", Node: name, Line: line}, askTimeout)
	return err
}

// slowLines gives the homes and the other workers the line of the configuration.
func (l *Lab) slowLines(c Config, workers []string) error {
	if c.Line == (Line{}) {
		return nil
	}
	var errs []error
	for _, name := range append(l.Homes(), workers...) {
		if home, _ := l.HomeOf(name); home == "" {
			errs = append(errs, l.Slow(name, c.Line))
		}
	}
	return errors.Join(errs...)
}

// portOf returns the bridge that gets the port of a node or home: that of its line, or its switch.
func (s *supervisor) portOf(name string) string {
	if s.lines[name] != nil {
		return name + "-line"
	}
	return s.switchOf(name)
}

// slow shapes the line of a node or home. The first call puts the line between the port and its switch.
func (s *supervisor) slow(name string, line Line) error {
	if s.lines[name] == nil {
		near, far, own := name+"-near", name+"-far", name+"-line"
		wire, err := wireline.Open(near, far)
		if err != nil {
			return err
		}
		l := s.links
		err = errors.Join(l.createBridge(own), l.up(own), l.up(near), l.setMaster(near, own),
			l.up(far), l.setMaster(far, s.switchOf(name)), l.moveIfPlugged(name, own))
		if err != nil {
			return err
		}
		s.lines[name] = wire
	}
	down := wireline.Shape{Delay: line.RoundTrip / 2}
	up := wireline.Shape{Delay: down.Delay, Rate: line.Upload, Queue: cmp.Or(line.Queue, DefaultQueue)}
	s.lines[name].Set(up, down)
	return nil
}
