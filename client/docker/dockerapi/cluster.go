package dockerapi

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"

	"github.com/moby/moby/api/types/swarm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

func clusterRoutes() []route {
	all := slices.Concat(secretRoutes("/secrets", model.KindSecret), secretRoutes("/configs", model.KindConfig),
		[]route{
			{"GET /_ping", (*call).ping},
			{"GET /version", (*call).version},
			{"GET /info", (*call).info},
			{"GET /events", (*call).events},

			{"GET /services", (*call).listServices},
			{"POST /services/create", (*call).createService},
			{"GET /services/{ref}", (*call).inspectService},
			{"POST /services/{ref}/update", (*call).updateService},
			{"DELETE /services/{ref}", (*call).removeService},
			{"GET /services/{ref}/logs", (*call).serviceLogs},
			{"GET /tasks", (*call).listTasks},
			{"GET /tasks/{ref}", (*call).inspectTask},
			{"GET /tasks/{ref}/logs", (*call).taskLogs},

			{"GET /nodes", (*call).listNodes},
			{"GET /nodes/{ref}", (*call).inspectNode},
			{"POST /nodes/{ref}/update", (*call).updateNode},
			{"DELETE /nodes/{ref}", (*call).removeNode},

			{"GET /networks", (*call).listNetworks},
			{"GET /networks/{$}", (*call).listNetworks},
			{"POST /networks/create", (*call).createNetwork},
			{"POST /networks/prune", (*call).pruneNetworks},
			{"GET /networks/{ref}", (*call).inspectNetwork},
			{"DELETE /networks/{ref}", (*call).removeNetwork},

			{"GET /swarm", (*call).inspectSwarm},
			{"POST /swarm/init", (*call).initSwarm},
			{"POST /swarm/join", (*call).joinSwarm},
			{"POST /swarm/leave", (*call).leaveSwarm},
			{"POST /swarm/update", (*call).updateSwarm},
			{"GET /swarm/unlockkey", (*call).unlockKey},
			{"POST /swarm/unlock", (*call).unlock},
		})
	for i, r := range all {
		all[i].serve = func(c *call) error {
			if c.req.Method == http.MethodGet { // proxies keep their routes while there is no quorum
				c.ctx = wire.AcceptOld(c.ctx)
			}
			return c.clusterError(r.serve(c))
		}
	}
	return all
}

// clusterError gives an error of the cluster's routes the status that it has in Swarm.
func (c *call) clusterError(err error) error {
	if err == nil {
		return nil
	}
	_, answered := status.FromError(err)
	switch code, _ := describe(err); {
	case noManager(err) && !c.changesMembership() && c.isNoManager():
		return fail(http.StatusServiceUnavailable, "%s(%s)", notManager, ops.Message(err))
	case noManager(err):
		return fail(http.StatusServiceUnavailable, "%s", ops.Message(err))
	case !answered && code == http.StatusInternalServerError && !errors.Is(err, errStale): // a refusal of package ops
		return invalid("%v", err)
	}
	return err
}

// noManager reports whether the daemon has refused a call for its part in the cluster. Managers give a reason.
func noManager(err error) bool {
	return status.Code(err) == codes.FailedPrecondition && wire.ErrorInfoOf(err).Reason == ""
}

func (c *call) control() (pb.ControlClient, error) {
	conn, err := c.conn()
	return pb.NewControlClient(conn), err
}

// errStale has the words that clients look for.
var errStale = fail(http.StatusInternalServerError,
	"update out of sequence: the object was changed meanwhile: read it again and repeat the change")

// checkVersion refuses an update unless the query's version is from a reading of the present spec. That was stored in
// the revision specUpdated, which may be unknown.
func (c *call) checkVersion(m model.Meta, specUpdated uint64) error {
	read, err := strconv.ParseUint(c.query("version"), 10, 64)
	if err != nil {
		return invalid("invalid version %q: give the Version.Index that the object was read with", c.query("version"))
	}
	if specUpdated == 0 {
		specUpdated = m.Updated
	}
	if read < specUpdated || read > m.Updated {
		return errStale
	}
	return nil
}

func meta(m model.Meta) swarm.Meta {
	return swarm.Meta{Version: swarm.Version{Index: m.Updated}, CreatedAt: m.CreatedAt, UpdatedAt: m.UpdatedAt}
}

// annotations never have null as their labels, as in Swarm.
func annotations(name string, labels map[string]string) swarm.Annotations {
	a := swarm.Annotations{Name: name, Labels: map[string]string{}}
	maps.Copy(a.Labels, labels)
	return a
}
