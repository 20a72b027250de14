package demo

import (
	"context"
	"strings"
)

// handover gives the port of web to a new service and back, while 100 requests per second go to all nodes.
func (t *tour) handover(ctx context.Context) error {
	const requestsPerOwner = 30
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	load := t.startLoad(ctx, t.url("n1", webPort), t.url("n2", webPort), t.url("n3", webPort))
	for _, command := range []string{
		"service create --verify 0 --name green --network app --health-http 80 --health-interval 200ms -- swarmnet whoami",
		"service update --verify 0 --publish-take 8080:80 green",
		"service update --verify 0 --publish-take 8080:80 web",
	} {
		if _, err := t.show(ctx, "n1", strings.Fields(command)...); err != nil {
			return err
		}
		replies, err := load.replies()
		if err == nil {
			err = load.waitFor(ctx, len(replies)+requestsPerOwner)
		}
		if err != nil {
			return err
		}
	}
	replies, err := load.stop()
	if err != nil {
		return err
	}
	s := count(replies)
	t.check(s.failed == 0 && strings.Contains(spread(s.tasks), "green"),
		"the port passed to green and back during %d requests: %s, %d failed%s", len(replies), spread(s.tasks), s.failed, s.firstErr)
	_, err = t.show(ctx, "n1", "service", "rm", "green")
	return err
}
