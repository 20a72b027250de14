package nl

import (
	"context"
	"strconv"

	"github.com/swarmnet/swarmnet/internal/linux/plan"
)

// OpenIn is like Open, but adds the connection's changes to the plan of the context. If the plan is dry, the
// connection changes nothing.
func OpenIn(ctx context.Context, path string) (*Conn, error) {
	c, err := Open(path)
	if err != nil {
		return nil, err
	}
	c.plan = plan.From(ctx)
	return c, nil
}

// Plan returns the plan of the connection, or nil.
func (c *Conn) Plan() *plan.Plan { return c.plan }

// Quietly calls fn without adding its changes to the plan, because the caller adds a better description.
func (c *Conn) Quietly(fn func() error) error {
	was := c.plan
	c.plan = nil
	defer func() { c.plan = was }()
	return fn()
}

// adding and removing call act, which adds or changes an object or removes one, unless the plan is dry.
func (c *Conn) adding(act func() error, format string, args ...any) error {
	c.plan.Add(format, args...)
	if c.plan.IsDry() {
		return nil
	}
	return act()
}

func (c *Conn) removing(act func() error, format string, args ...any) error {
	c.plan.Remove(format, args...)
	if c.plan.IsDry() {
		return nil
	}
	return act()
}

// name returns the name of an interface, for the plan.
func (c *Conn) name(index int) string {
	if c.plan == nil {
		return ""
	}
	if l, err := c.linkAt(index); err == nil {
		return l.Attrs().Name
	}
	return "if" + strconv.Itoa(index)
}
