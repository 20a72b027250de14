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

	"github.com/swarmnet/swarmnet/internal/util/panics"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// eventSource is the stream of the node or of the cluster. translate returns nothing for an event that Docker lacks.
type eventSource struct {
	stream    grpc.ServerStreamingClient[pb.Event]
	translate func(*pb.Event) []events.Message
}

func (c *call) events() error {
	f, err := c.filters("config", "container", "daemon", "event", "image", "label", "network", "node", "plugin",
		"scope", "secret", "service", "type", "volume")
	if err != nil {
		return err
	}
	g, ctx := panics.WithContext(c.ctx)
	c.ctx = ctx
	sources, err := c.eventSources(f)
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
					if !f.matchEvent(m) {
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

func (c *call) eventSources(f filters) ([]eventSource, error) {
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
	if !f.is("scope", "swarm") || !f.is("type", clusterKinds()...) {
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

func (f filters) matchEvent(m events.Message) bool {
	a := m.Actor
	for _, kind := range append(clusterKinds(), "container", "daemon", "plugin", "volume") {
		about := func(v string) bool {
			return kind == string(m.Type) && (strings.HasPrefix(a.ID, v) || strings.HasPrefix(a.Attributes["name"], v))
		}
		if !f.match(kind, about) {
			return false
		}
	}
	image := a.Attributes["image"]
	verb, _, _ := strings.Cut(string(m.Action), ":")
	return f.is("type", string(m.Type)) && f.is("event", string(m.Action), verb) && f.is("scope", m.Scope) &&
		f.labels("label", a.Attributes) &&
		f.match("image", func(v string) bool { return image == v || strings.HasPrefix(image, v+":") })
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
