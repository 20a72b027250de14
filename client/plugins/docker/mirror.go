package docker

import (
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/swarmnet/swarmnet/model"
)

// network is a network of the engine.
type network struct {
	ID, Name, Driver string
	IPAM             struct{ Options map[string]string }
}

// shows reports whether a network of the engine stands for one of the cluster.
func (h network) shows(n model.Network) bool { return string(n.ID) == h.IPAM.Options[networkOption] }

func (s *session) mirrorLater() { s.do("showing the cluster's networks", s.mirror) }

// mirror gives the engine one network for each attachable one. It never changes networks of other drivers.
func (s *session) mirror() (err error) {
	want, known := s.Node.Networks()
	if !known {
		return nil
	}
	var have []network
	if err := s.api.call(s.ctx, http.MethodGet, "/networks", nil, &have); err != nil {
		return err
	}
	drivers := map[string]string{} // by the name of the network
	for _, h := range have {
		if h.Driver == driverName && !slices.ContainsFunc(want, h.shows) {
			failed := s.api.call(s.ctx, http.MethodDelete, "/networks/"+h.ID, nil, nil)
			if failed == nil {
				continue
			}
			err = errors.Join(err, fmt.Errorf("network %s: %w", h.Name, failed))
		}
		drivers[h.Name] = h.Driver
	}
	for _, n := range want {
		switch driver, taken := drivers[n.Spec.Name]; {
		case !taken:
			if failed := s.api.call(s.ctx, http.MethodPost, "/networks/create", creation(n), nil); failed != nil {
				err = errors.Join(err, fmt.Errorf("network %s: %w", n.Spec.Name, failed))
			}
		case driver != driverName:
			s.Logger.Warn("Docker has its own network with the name of the cluster's: remove it with `docker network rm`",
				"network", n.Spec.Name)
		}
	}
	return err
}

// creation returns the request that creates the engine's network for one of the cluster.
func creation(n model.Network) object {
	var pools []object
	var v4, v6 bool
	for _, sub := range n.Subnets {
		pools = append(pools, object{"Subnet": sub.Prefix, "Gateway": sub.Gateway})
		v4, v6 = v4 || sub.Prefix.Addr().Is4(), v6 || sub.Prefix.Addr().Is6()
	}
	return object{
		"Name": n.Spec.Name, "Driver": driverName, "CheckDuplicate": true, "Attachable": true,
		"Internal": n.Spec.Internal, "EnableIPv4": v4, "EnableIPv6": v6,
		"IPAM": object{"Driver": driverName, "Config": pools, "Options": object{networkOption: n.ID}},
	}
}
