package dockerapi

import (
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/moby/moby/api/types/events"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// eventSource is the stream of the node or of the cluster. translate returns nothing for an event that Docker lacks.
type eventSource struct {
	stream    grpc.ServerStreamingClient[pb.Event]
	translate func(*pb.Event) []events.Message
}

func (c *call) events() error {
	args, pass, err := compileFilters(c, eventFilters())
	if err != nil {
		return err
	}
	g, ctx := panics.WithContext(c.ctx)
	c.ctx = ctx
	sources, err := c.eventSources(args)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	out := json.NewEncoder(c.stream("application/json"))
	send := func(m any) error {
		mu.Lock()
		defer mu.Unlock()
		return out.Encode(m)
	}
	for _, s := range sources {
		g.Go(func() error {
			for {
				e, err := s.stream.Recv()
				if errors.Is(err, io.EOF) {
					return nil
				} else if err != nil {
					return err
				}
				for _, m := range s.translate(e) {
					if !pass(m) {
						continue
					}
					err = send(withOldFields(m))
				}
				if err != nil {
					return err
				}
			}
		})
	}
	return g.Wait()
}

func (c *call) eventSources(args filter.Args) ([]eventSource, error) {
	req := &pb.EventsRequest{Containers: true}
	for name, field := range map[string]**timestamppb.Timestamp{"since": &req.SinceTime, "until": &req.Until} {
		if t, err := c.moment(name); err != nil {
			return nil, err
		} else if !t.IsZero() {
			*field = timestamppb.New(t)
		}
	}
	conn, err := c.conn()
	if err != nil {
		return nil, err
	}
	local, err := accepted(pb.NewLocalClient(conn).Events(c.ctx, req))
	if err != nil {
		return nil, err
	}
	node := nodeEvents{c, nodeAPI{pb.NewLocalClient(conn), pb.NewImagesClient(conn)}, map[string]*followed{}}
	sources := []eventSource{{local, node.translate}}
	admits := func(key string, values ...string) bool {
		isAmong := func(v string) bool { return slices.Contains(values, strings.ToLower(v)) }
		return !args.Has(key) || slices.ContainsFunc(args[key], isAmong)
	}
	if !admits("scope", "swarm") || !admits("type", clusterKinds()...) {
		return sources, nil
	}
	cluster, err := accepted(pb.NewControlClient(conn).Events(c.ctx, req))
	if noManager(err) {
		return sources, nil
	}
	return append(sources, eventSource{cluster, clusterEvent}), err
}

func clusterKinds() []string { return []string{"config", "network", "node", "secret", "service"} }

func message(e *pb.Event, scope string) events.Message {
	at := e.GetAt().AsTime()
	return events.Message{
		Type: events.Type(e.GetKind()), Action: events.Action(e.GetAction()), Scope: scope,
		Actor: events.Actor{ID: e.GetId(), Attributes: map[string]string{"name": e.GetName()}},
		Time:  at.Unix(), TimeNano: at.UnixNano(),
	}
}

func clusterEvent(e *pb.Event) []events.Message {
	if !slices.Contains(clusterKinds(), e.GetKind()) {
		return nil
	}
	return []events.Message{message(e, "swarm")}
}

// eventFilters returns the filters of Docker's events. Any type and action is accepted, because tools also ask for those
// of other engines.
func eventFilters() filter.Table[events.Message] {
	table := filter.Table[events.Message]{
		"type":  filter.Equal(func(m events.Message) string { return string(m.Type) }),
		"scope": filter.OneOf([]string{"local", "swarm"}, func(m events.Message) string { return m.Scope }),
		"label": filter.Label(func(m events.Message) map[string]string { return m.Actor.Attributes }),
		"event": filter.Text(func(m events.Message, action string) bool {
			verb, _, _ := strings.Cut(string(m.Action), ":")
			return action == string(m.Action) || action == verb
		}),
		"image": filter.Text(func(m events.Message, name string) bool {
			image := m.Actor.Attributes["image"]
			return image == name || strings.HasPrefix(image, name+":")
		}),
	}
	for _, kind := range append(clusterKinds(), "container", "daemon", "plugin", "volume") {
		table[kind] = filter.Text(func(m events.Message, prefix string) bool {
			isNamed := strings.HasPrefix(m.Actor.ID, prefix) || strings.HasPrefix(m.Actor.Attributes["name"], prefix)
			return kind == string(m.Type) && isNamed
		})
	}
	return table
}

// withOldFields adds the fields that events of containers have had since before there were others.
func withOldFields(m events.Message) any {
	if m.Type != events.ContainerEventType {
		return m
	}
	return struct {
		Status events.Action `json:"status"`
		ID     string        `json:"id"`
		From   string        `json:"from"`
		events.Message
	}{m.Action, m.Actor.ID, m.Actor.Attributes["image"], m}
}
