package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/parse"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// event is a line of `events`. Templates use its field names. Events of a single node have no revision.
type event struct {
	Time                                         time.Time
	Scope, Type, Action, ID, Name, Actor, Detail string
	Revision                                     uint64
	From, Via, Cert                              string        `json:",omitempty"`
	Changes                                      []fieldChange `json:",omitempty"`
	Summary, Severity, Node, Cause               string        `json:",omitempty"`
	ExitCode                                     int32         `json:",omitempty"`
}

// fieldChange is a setting with its old and its new value.
type fieldChange struct{ Field, Old, New string }

func (c fieldChange) String() string {
	return fmt.Sprintf("%s: %s -> %s", c.Field, cmp.Or(c.Old, "(none)"), cmp.Or(c.New, "(none)"))
}

func eventFromProto(scope string, m *pb.Event) event {
	e := event{
		Time: m.GetAt().AsTime(), Scope: scope, Type: m.GetKind(), Action: m.GetAction(), ID: m.GetId(),
		Name: m.GetName(), Actor: m.GetActor(), Detail: m.GetDetail(), Revision: m.GetRevision(),
		From: m.GetOrigin().GetFrom(), Via: m.GetOrigin().GetVia(), Cert: m.GetOrigin().GetCert(),
		Summary: m.GetSummary(), Severity: m.GetSeverity(), Node: m.GetNodeName(), Cause: m.GetCause(),
		ExitCode: m.GetExitCode(),
	}
	for _, c := range m.GetChanges() {
		e.Changes = append(e.Changes, fieldChange{c.GetField(), c.GetOld(), c.GetNew()})
	}
	return e
}

func (e event) String() string {
	s := fmt.Sprintf("%s %s %s %s ", e.Time.UTC().Format(stampLayout), e.Scope, e.Type, e.Action)
	if e.Name != "" {
		s += e.Name + " "
	}
	s += fmt.Sprintf("(%s) actor=%q", e.ID, e.Actor)
	if e.Revision != 0 {
		s += fmt.Sprintf(" revision=%d", e.Revision)
	}
	if e.Detail != "" {
		s += ": " + e.Detail
	}
	if e.Summary != "" {
		s += "; " + e.Summary
	}
	if e.Action != "create" { // the settings of a new object are too many for a line
		for _, c := range e.Changes {
			s += "; " + c.String()
		}
	}
	if e.From != "" {
		s += "; from " + e.From
	}
	if e.Via != "" {
		s += " via " + e.Via
	}
	return printable(s)
}

var (
	eventKinds = strings.Fields("address admin-cert cluster config endpoint image login network node sandbox " +
		"secret service slot task volume")
	eventActions = []string{"connect", "create", "die", "disconnect", "drift", "remove", "rename", "start", "stop", "update"}
)

func eventFilters() filter.Table[event] {
	action := filter.OneOf(eventActions, func(e event) string { return e.Action })
	table := filter.Table[event]{
		"scope":    filter.OneOf([]string{"node", "cluster"}, func(e event) string { return e.Scope }),
		"type":     filter.OneOf(eventKinds, func(e event) string { return e.Type }),
		"event":    action,
		"action":   action,
		"actor":    filter.Equal(func(e event) string { return e.Actor }),
		"id":       filter.Prefix(func(e event) string { return e.ID }),
		"name":     filter.Equal(func(e event) string { return e.Name }),
		"severity": filter.OneOf([]string{"failure", "notice", "routine"}, func(e event) string { return e.Severity }),
	}
	for _, k := range eventKinds {
		table[k] = filter.Text(func(e event, v string) bool { return e.Type == k && (e.Name == v || e.ID == v) })
	}
	return table
}

func (a *app) eventsCmd() *cobra.Command {
	var (
		since, until, format string
		filters              []string
	)
	known := eventFilters()
	cmd := &cobra.Command{Use: "events", Short: "Stream events from this node and its cluster", Args: exactly(), RunE: func(cmd *cobra.Command, _ []string) error {
		args, err := filter.Parse(filters)
		if err != nil {
			return filterError(err)
		}
		pass, err := known.Compile(args)
		if err != nil {
			return filterError(err)
		}
		req, err := eventsRequest(since, until, a.now())
		if err != nil {
			return err
		}
		show := func(e event) error { _, err := fmt.Fprintln(a.stdout, e); return err }
		switch {
		case format == "json":
			show = func(e event) error { return json.NewEncoder(a.stdout).Encode(e) }
		case format != "":
			t, err := parseTemplate(unescape(format))
			if err != nil {
				return err
			}
			show = func(e event) error { return eachRow(a.stdout, t, []event{e}) }
		}
		return a.events(cmd.Context(), req, func(e event) error {
			if !pass(e) {
				return nil
			}
			return show(e)
		})
	}}
	cmd.Flags().StringVar(&since, "since", "", "also show past events, from a time, a duration ago (10m) or a revision")
	cmd.Flags().StringVar(&until, "until", "", "end at a time (2006-01-02T15:04:05Z) or a duration ago (0s: now)")
	cmd.Flags().StringVar(&format, "format", "", "json or a Go template")
	cmd.Flags().StringArrayVarP(&filters, "filter", "f", nil, "KEY=VALUE: scope, type, action (or event), actor, severity, id, name, or a type's name or id; repeatable")
	a.mustCompleteFlag(cmd, "filter", completeFilterTable(known))
	return cmd
}

// leastTime separates revisions from times: numbers from here on are seconds since 1970. No cluster has as many
// revisions.
const leastTime = 1_000_000_000

func eventsRequest(since, until string, now time.Time) (*pb.EventsRequest, error) {
	req := &pb.EventsRequest{}
	if n, err := strconv.ParseUint(since, 10, 64); err == nil && n < leastTime {
		req.Since = n
		since = ""
	}
	from, err := parse.Moment("since", since, now)
	if err != nil {
		return nil, usageError{err}
	}
	to, err := parse.Moment("until", until, now)
	if err != nil {
		return nil, usageError{err}
	}
	if !from.IsZero() {
		req.SinceTime = timestamppb.New(from)
	}
	if !to.IsZero() {
		req.Until = timestamppb.New(to)
	}
	return req, nil
}

// events passes the events of the node and of its cluster to show. If the request has an end in the past, they are
// sorted by time.
func (a *app) events(ctx context.Context, req *pb.EventsRequest, show func(event) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	streams, err := a.eventStreams(ctx, req)
	if err != nil {
		return err
	}
	type item struct {
		event
		err error
	}
	items := make(chan item)
	for scope, stream := range streams {
		go func() { // returns when the stream ends, at the latest with ctx
			send := func(it item) error {
				select {
				case items <- it:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			err := stream(func(m *pb.Event) error { return send(item{event: eventFromProto(scope, m)}) })
			_ = send(item{eventFromProto(scope, nil), cmp.Or(err, io.EOF)})
		}()
	}
	sorted := req.GetUntil() != nil && !req.GetUntil().AsTime().After(a.now())
	var all []event
	for open := len(streams); open > 0; {
		var it item
		select {
		case it = <-items:
		case <-ctx.Done(): // an interrupt is the normal end
			return nil
		}
		switch {
		case errors.Is(it.err, io.EOF):
			open--
		case ctx.Err() != nil:
			return nil
		case it.Scope == "cluster" && len(streams) > 1 && status.Code(it.err) == codes.FailedPrecondition: // the node is a worker or outside any cluster
			open--
			if !a.ops().InNoCluster(ctx, it.err) {
				fmt.Fprintf(a.stderr, "Cluster events are not shown: %s\n", explain(it.err))
			}
		case it.err != nil:
			return it.err
		case sorted:
			all = append(all, it.event)
		default:
			if err := show(it.event); err != nil {
				return err
			}
		}
	}
	slices.SortStableFunc(all, func(x, y event) int { return x.Time.Compare(y.Time) })
	for _, e := range all {
		if err := show(e); err != nil {
			return err
		}
	}
	return nil
}

// eventStream passes events to a function, until an error or its end.
type eventStream func(func(*pb.Event) error) error

func receiveEvents(s grpc.ServerStreamingClient[pb.Event], err error) (eventStream, error) {
	return func(f func(*pb.Event) error) error {
		for {
			m, err := s.Recv()
			if err == nil {
				err = f(m)
			}
			if err != nil {
				return err
			}
		}
	}, err
}

// eventStreams opens the event streams that this daemon offers, by scope. A revision applies to the cluster only.
func (a *app) eventStreams(ctx context.Context, req *pb.EventsRequest) (map[string]eventStream, error) {
	cluster, err := a.clusterEvents(ctx, req)
	out := map[string]eventStream{"cluster": cluster}
	if err != nil || req.GetSince() != 0 || !a.hasNode() {
		return out, err
	}
	local, err := a.local(ctx)
	if err == nil {
		out["node"], err = receiveEvents(local.Events(ctx, req))
	}
	return out, err
}

// clusterEvents opens the stream of the managers. If --host names several, it continues with another after a failure.
func (a *app) clusterEvents(ctx context.Context, req *pb.EventsRequest) (eventStream, error) {
	control, err := a.control(ctx)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(a.host, "unix://") || !strings.Contains(a.host, ",") {
		return receiveEvents(control.Events(ctx, req))
	}
	_, err = control.GetCluster(ctx, &pb.GetClusterRequest{}) // Watch would wait for a quorum in silence
	return func(f func(*pb.Event) error) error { return a.dialed.Watch(ctx, req, f) }, err
}
