package docker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"

	"github.com/swarmnet/swarmnet/model"
)

// Reset removes the networks of our driver from the engine. Running containers are disconnected from them, and go on.
// The daemon must be stopped. Reset does not start an engine.
func Reset(ctx context.Context, cfg Config) error {
	if !answers(cfg.driverSocket()) {
		_ = os.Remove(cfg.driverSocket()) // a killed daemon has left it
	}
	if !exists(cfg.Socket) {
		return nil
	}
	if asleep(cfg.Socket) {
		return errors.New("the engine is stopped")
	}
	cfg.Node = stoppedNode{}
	server, err := serve(ctx, cfg, func() {}) // the engine removes nothing without the driver
	if err != nil {
		return err
	}
	defer server.Close()
	var have []network
	a := newAPI(cfg.Socket)
	err = a.call(ctx, http.MethodGet, "/networks", nil, &have)
	if errors.Is(err, errNoEngine) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil
	}
	for _, h := range slices.DeleteFunc(have, func(h network) bool { return h.Driver != driverName }) {
		if failed := a.removeInUse(ctx, "/networks/"+h.ID); failed != nil && err == nil {
			err = fmt.Errorf("network %s: %w", h.Name, failed)
		}
	}
	return err
}

// removeInUse disconnects all containers from the network at a path of the API, and removes it.
func (a api) removeInUse(ctx context.Context, path string) error {
	var n struct{ Containers map[string]any }
	if err := a.call(ctx, http.MethodGet, path, nil, &n); err != nil {
		return err
	}
	for id := range n.Containers { // if one stays, the removal fails and names it
		_ = a.call(ctx, http.MethodPost, path+"/disconnect", object{"Container": id, "Force": true}, nil)
	}
	return a.call(ctx, http.MethodDelete, path, nil, nil)
}

// stoppedNode lets endpoints end, and none begin. Without a reservation, the driver calls no other method.
type stoppedNode struct{ Node }

func (stoppedNode) Reserve(context.Context, model.NetworkAttachment) (model.Endpoint, error) {
	return model.Endpoint{}, errors.New("this host is being reset")
}
func (stoppedNode) Publish(context.Context, string, []model.PortSpec) error { return nil }
func (stoppedNode) Leave(context.Context, string) error                     { return nil }
func (stoppedNode) Release(context.Context, string) error                   { return nil }
