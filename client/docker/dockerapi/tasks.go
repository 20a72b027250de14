package dockerapi

import (
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"github.com/swarmnet/swarmnet/client/backends"
	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// serviceMap has services by their ids.
type serviceMap map[model.ServiceID]model.Service

func (c *call) listTasks() error {
	f, err := c.filters("desired-state", "id", "label", "name", "node", "runtime", "service", "_up-to-date")
	if err != nil {
		return err
	}
	for _, state := range f["desired-state"] {
		known := []string{"running", "shutdown", "accepted", "ready", "complete", "remove"}
		if !slices.Contains(known, strings.ToLower(state)) {
			return invalid("invalid desired-state filter '%s': there are %s", state, strings.Join(known, ", "))
		}
	}
	control, err := c.control()
	if err != nil {
		return err
	}
	services, err := c.resolveTaskFilters(control, f)
	if err != nil {
		return err
	}
	req := &pb.ListTasksRequest{IdPrefixes: f["id"], NamePrefixes: f["name"], PageSize: pageSize}
	req.AnyOf = ops.Filtered(nil, nil, f["label"])
	if len(f["service"]) == 1 {
		req.Service = f["service"][0]
	}
	if len(f["node"]) == 1 {
		req.Node = f["node"][0]
	}
	if services == nil {
		if services, err = c.servicesFor(control, f); err != nil {
			return err
		}
	}
	choice, err := ops.NewBackendChoice(c.ctx, control)
	if err != nil {
		return err
	}
	out := c.list()
	for t := range f.countedTasks(services) {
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
		tasks = slices.DeleteFunc(tasks, func(t model.Task) bool { return !f.matchTask(t, services[t.In()]) })
		shown, err := c.showTasks(control, services, tasks, endpoints)
		if err != nil {
			return err
		}
		return send(out, shown...)
	}))
}

// resolveTaskFilters replaces the names of services and nodes by their ids. It returns the services, if f names some.
func (c *call) resolveTaskFilters(control pb.ControlClient, f filters) (services serviceMap, err error) {
	for i, ref := range f["service"] {
		s, err := c.service(ref)
		if err != nil {
			return nil, err
		}
		if services == nil {
			services = serviceMap{}
		}
		services[s.ID], f["service"][i] = s.Service, string(s.ID)
	}
	for i, ref := range f["node"] {
		n, err := c.findNode(control, ref)
		if err != nil {
			return nil, err
		}
		f["node"][i] = string(n.ID)
	}
	return services, nil
}

// servicesFor returns the services that matter for a list of tasks: the jobs, and for some filters the others, too.
// Their specs have only the parts that the filters need.
func (c *call) servicesFor(control pb.ControlClient, f filters) (serviceMap, error) {
	req := &pb.ListServicesRequest{AnyOf: ops.Filtered(nil, nil, f["label"]), PageSize: pageSize}
	if len(f["label"]) == 0 && len(f["_up-to-date"]) == 0 {
		req.Modes = []pb.ServiceMode{pb.ServiceMode_SERVICE_MODE_REPLICATED_JOB, pb.ServiceMode_SERVICE_MODE_GLOBAL_JOB}
	}
	out := serviceMap{}
	return out, eachPage(c.ctx, control.ListServices, req, &req.PageToken, func(page *pb.ListServicesResponse) error {
		services, err := ordered.Convert(page.GetServices(), wire.ServiceFromProto)
		for _, s := range services {
			spec := model.ServiceSpec{Mode: s.Spec.Mode}
			if len(f["label"]) > 0 && f.labels("label", s.Spec.Labels) {
				spec.Labels = s.Spec.Labels
			}
			if len(f["_up-to-date"]) > 0 {
				spec.Task, spec.Networks = s.Spec.Task, s.Spec.Networks
			}
			s.Spec, s.Previous, s.Replaced = spec, nil, nil
			out[s.ID] = s
		}
		return err
	})
}

// matchTask applies the filters that the managers lack. s is the task's service, or the zero value.
func (f filters) matchTask(t model.Task, s model.Service) bool {
	labels := s.Spec.Labels
	if s.ID == "" { // `docker stack rm` waits for the tasks of removed services
		labels = t.Spec.Labels
	}
	desired := string(desiredState(t, s))
	return t.In() != "" && f.is("service", string(t.In())) && f.is("node", string(t.Node)) &&
		f.labels("label", labels) && f.is("runtime", string(swarm.RuntimeContainer)) &&
		f.match("desired-state", func(v string) bool { return strings.EqualFold(v, desired) }) &&
		f.match("_up-to-date", func(v string) bool { return v != "true" || upToDate(t, s) })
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

// desiredState returns shutdown for a task that drains, so that proxies stop using it.
func desiredState(t model.Task, s model.Service) swarm.TaskState {
	job := s.Spec.Mode.IsJob()
	switch {
	case t.Desired == model.DesireRemove:
		return swarm.TaskStateRemove
	case job && (t.Wanted() || t.Status.State == model.TaskComplete):
		return swarm.TaskStateComplete
	case !t.Wanted():
		return swarm.TaskStateShutdown
	}
	return swarm.TaskState(t.Desired.String())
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
