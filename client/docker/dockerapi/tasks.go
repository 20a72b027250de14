package dockerapi

import (
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/client/filter"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// serviceMap has services by their ids.
type serviceMap map[model.ServiceID]model.Service

func (c *call) listTasks() error {
	control, err := c.control()
	if err != nil {
		return err
	}
	services, named := serviceMap{}, filter.Args{}
	args, pass, err := compileFilters(c, c.taskFilters(control, services, named))
	if err != nil {
		return err
	}
	maps.Copy(args, named)
	req := &pb.ListTasksRequest{IdPrefixes: args["id"], NamePrefixes: args["name"], PageSize: pageSize}
	req.AnyOf = ops.FilteredBy(args, "label")
	if len(args["service"]) == 1 {
		req.Service = args["service"][0]
	}
	if len(args["node"]) == 1 {
		req.Node = args["node"][0]
	}
	if len(services) == 0 {
		if services, err = c.servicesFor(control, args); err != nil {
			return err
		}
	}
	choice, err := ops.NewBackendChoice(c.ctx, control)
	if err != nil {
		return err
	}
	out := c.list()
	for t := range countedTasks(args, services) {
		if err := send(out, showTask(t, services[t.Service])); err != nil {
			return err
		}
	}
	return out.end(eachPage(c.ctx, control.ListTasks, req, &req.PageToken, func(page *pb.ListTasksResponse) error {
		tasks, err := ordered.Convert(page.GetTasks(), wire.TaskFromProto)
		if err != nil {
			return err
		}
		endpoints, err := ordered.Convert(page.GetEndpoints(), wire.EndpointFromProto)
		if err != nil {
			return err
		}
		if err := c.markWithheld(control, choice, tasks); err != nil {
			return err
		}
		tasks = slices.DeleteFunc(tasks, func(t model.Task) bool {
			return t.In() == "" || !pass(ops.ListedTask{Task: t, Of: services[t.In()]})
		})
		shown, err := c.showTasks(control, services, tasks, endpoints)
		if err != nil {
			return err
		}
		return send(out, shown...)
	}))
}

// taskFilters returns the filters of tasks. Compiling them adds the services that they name to services, and the ids of
// these and of the nodes to named.
func (c *call) taskFilters(control pb.ControlClient, services serviceMap, named filter.Args,
) filter.Table[ops.ListedTask] {
	table := ops.TaskFacts{
		AsSwarm: true,
		Service: func(ref string) (model.ServiceID, error) {
			s, err := c.service(ref)
			services[s.ID] = s.Service
			named.Add("service", string(s.ID))
			return s.ID, err
		},
		Node: func(ref string) (model.NodeID, error) {
			ref, err := c.ops.ResolveSelf(c.ctx, ref)
			if err != nil {
				return "", err
			}
			n, err := c.findNode(control, ref)
			named.Add("node", string(n.ID))
			return n.ID, err
		},
	}.Filters()
	// Docker's client uses this key to follow a rollout.
	table["_up-to-date"] = filter.Text(func(t ops.ListedTask, v string) bool {
		return v != "true" || upToDate(t.Task, t.Of)
	})
	return table
}

// servicesFor returns the services that matter for a list of tasks: the jobs, and for some filters the others, too.
// Their specs have only the parts that the filters need.
func (c *call) servicesFor(control pb.ControlClient, args filter.Args) (serviceMap, error) {
	req := &pb.ListServicesRequest{AnyOf: ops.FilteredBy(args, "label"), PageSize: pageSize}
	if !args.Has("label", "_up-to-date") {
		req.Modes = []pb.ServiceMode{pb.ServiceMode_SERVICE_MODE_REPLICATED_JOB, pb.ServiceMode_SERVICE_MODE_GLOBAL_JOB}
	}
	out := serviceMap{}
	return out, eachPage(c.ctx, control.ListServices, req, &req.PageToken, func(page *pb.ListServicesResponse) error {
		services, err := ordered.Convert(page.GetServices(), wire.ServiceFromProto)
		for _, s := range services {
			spec := model.ServiceSpec{Mode: s.Spec.Mode}
			if args.Has("label") {
				spec.Labels = s.Spec.Labels
			}
			if args.Has("_up-to-date") {
				spec.Task, spec.Networks = s.Spec.Task, s.Spec.Networks
			}
			s.Spec, s.Previous, s.Replaced = spec, nil, nil
			out[s.ID] = s
		}
		return err
	})
}

// upToDate reports whether no rollout will replace a task. One that was paused before the last change replaces none.
func upToDate(t model.Task, s model.Service) bool {
	switch {
	case t.Displaced:
		return false
	case t.SpecVersion == s.SpecVersion, t.Member != "", !s.Update.Settled() && changedSinceRollout(s):
		return true
	}
	// A rollout that has ended has kept the tasks whose nodes meet its constraints.
	constraintsHold := s.Update.Settled() || t.Spec.SameConstraints(s.Spec.Task)
	return constraintsHold && t.Spec.EqualExceptConstraints(s.Spec.Task) && reflect.DeepEqual(t.Networks, s.Spec.Networks)
}

// markWithheld gives the running tasks that should get no traffic the desired state draining. Proxies read neither a
// task's node nor its health, and Swarm shuts such tasks down.
func (c *call) markWithheld(control pb.ControlClient, choice backends.Choice, tasks []model.Task) error {
	if err := ops.AddToBackendChoice(c.ctx, control, choice, tasks); err != nil {
		return err
	}
	for i, t := range tasks {
		if choice.Withholds(t) {
			tasks[i].Desired = model.DesireDraining
		}
	}
	return nil
}

func (c *call) task(ref string) (ops.TaskDetail, error) {
	t, err := c.ops.Task(c.ctx, ref)
	if ops.IsNotFound(err) || err == nil && t.In() == "" {
		return t, notFound("task", ref)
	}
	return t, err
}

func (c *call) inspectTask() error {
	d, err := c.describeTask(c.ref())
	if err != nil {
		return err
	}
	return c.reply(http.StatusOK, d)
}

func (c *call) describeTask(ref string) (*swarm.Task, error) {
	control, err := c.control()
	if err != nil {
		return nil, err
	}
	t, err := c.task(ref)
	if err != nil {
		return nil, err
	}
	return c.showOneTask(control, t)
}

func (c *call) showOneTask(control pb.ControlClient, t ops.TaskDetail) (_ *swarm.Task, err error) {
	var s ops.Service
	if t.In() != "" {
		s, err = c.ops.Service(c.ctx, string(t.In()))
	}
	if err != nil && !ops.IsNotFound(err) {
		return nil, err
	}
	choice, err := ops.NewBackendChoice(c.ctx, control)
	if err != nil {
		return nil, err
	}
	tasks := []model.Task{t.Task}
	if err := c.markWithheld(control, choice, tasks); err != nil {
		return nil, err
	}
	out, err := c.showTasks(control, serviceMap{s.ID: s.Service}, tasks, t.Endpoints)
	if err != nil {
		return nil, err
	}
	return &out[0], nil
}
