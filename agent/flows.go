package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/swarmnet/swarmnet/agent/flowloop"
	"github.com/swarmnet/swarmnet/agent/sandbox"
	"github.com/swarmnet/swarmnet/internal/linux/nft"
	"github.com/swarmnet/swarmnet/overlay"
	policykernel "github.com/swarmnet/swarmnet/overlay/policy/kernel"
	tallykernel "github.com/swarmnet/swarmnet/overlay/tally/kernel"
)

// newFlows returns the loop that counts connections. If the node does not count, that loop removes the counters.
func newFlows(cfg Config, boxes *sandbox.Sandboxes, clocks *nft.Clocks, egress *policykernel.Guard) *flowloop.Loop {
	c := flowloop.Config{
		File: cfg.flowsFile(), Sandboxes: boxes, AllowTo: egress.AllowTo, Clocks: clocks, Logger: cfg.Logger,
	}
	if cfg.Dial == nil {
		c.Off = errors.New("the node is in no cluster")
	} else if cfg.FlowsOff {
		c.Off = errors.New("its daemon runs with --flows off")
	} else if err := tallykernel.Probe(); err != nil {
		c.Off = fmt.Errorf("its kernel lacks nftables sets with counters: %w", err)
		cfg.Logger.Warn("connections are not counted", "err", err)
	}
	return flowloop.New(c)
}

// countConnections makes a sandbox count its connections. tracked is set if the sandbox uses conntrack anyway.
func (p parts) countConnections(ctx context.Context, s overlay.Sandbox, tracked bool) {
	if p.flows != nil {
		p.flows.Count(ctx, s, tracked)
	}
}
