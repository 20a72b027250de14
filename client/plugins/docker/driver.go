package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/model"
)

// callTimeout is shorter than the 30 s for which the engine waits, so that users see the reason of a failure.
const callTimeout = 20 * time.Second

var (
	errByHand = errors.New("this driver's networks are made with `swarmnet network create -d overlay --attachable`, " +
		"and then appear in Docker: in Compose, declare them external")
	errForgotten = errors.New("the daemon was restarted while the container was connecting: try again")
)

// driver answers the engine's calls. For a new endpoint these are RequestAddress for each family, CreateEndpoint and
// Join. The driver has state only between them.
type driver struct {
	node Node

	mu       sync.Mutex
	reserved map[netip.Addr]model.Endpoint // until Join
	created  map[string]Join               // by key, until Join
}

type object = map[string]any

// request has the fields of the network driver's calls.
type request struct {
	EndpointID, SandboxKey string
	IPv4Data, IPv6Data     []struct{ AddressSpace string }
	Interface              struct {
		Address, AddressIPv6 netip.Prefix
		MacAddress           string
	}
	Options struct {
		Ports []portBinding `json:"com.docker.network.portmap"`
	}
}

func newDriver(node Node) http.Handler {
	d := &driver{node: node, reserved: map[netip.Addr]model.Endpoint{}, created: map[string]Join{}}
	mux := http.NewServeMux()
	for method, answer := range map[string]object{
		"Plugin.Activate":                    {"Implements": []string{"NetworkDriver", "IpamDriver"}},
		"NetworkDriver.GetCapabilities":      {"Scope": "local", "ConnectivityScope": "global"},
		"NetworkDriver.DeleteNetwork":        nil,
		"NetworkDriver.DiscoverNew":          nil,
		"NetworkDriver.DiscoverDelete":       nil,
		"NetworkDriver.EndpointOperInfo":     nil,
		"IpamDriver.GetCapabilities":         nil,
		"IpamDriver.ReleasePool":             nil,
		"IpamDriver.GetDefaultAddressSpaces": {"LocalDefaultAddressSpace": driverName, "GlobalDefaultAddressSpace": driverName},
	} {
		mux.HandleFunc("POST /"+method, func(w http.ResponseWriter, _ *http.Request) { reply(w, answer, nil) })
	}
	handle(mux, "IpamDriver.RequestPool", requestPool)
	handle(mux, "IpamDriver.RequestAddress", d.requestAddress)
	handle(mux, "IpamDriver.ReleaseAddress", d.releaseAddress)
	handle(mux, "NetworkDriver.CreateNetwork", createNetwork)
	handle(mux, "NetworkDriver.CreateEndpoint", d.createEndpoint)
	handle(mux, "NetworkDriver.Join", d.join)
	handle(mux, "NetworkDriver.ProgramExternalConnectivity", d.publish)
	handle(mux, "NetworkDriver.RevokeExternalConnectivity", d.publish) // it has no ports
	handle(mux, "NetworkDriver.Leave", d.leave)
	handle(mux, "NetworkDriver.DeleteEndpoint", d.deleteEndpoint)
	return mux
}

func handle[R any](mux *http.ServeMux, method string, f func(context.Context, R) (object, error)) {
	mux.HandleFunc("POST /"+method, func(w http.ResponseWriter, r *http.Request) {
		var req R
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			reply(w, nil, fmt.Errorf("%s is malformed: %w", method, err))
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		answer, err := f(ctx, req)
		reply(w, answer, err)
	})
}

func reply(w http.ResponseWriter, answer object, err error) {
	w.Header().Set("Content-Type", "application/vnd.docker.plugins.v1.2+json")
	if err != nil { // the two protocols name the field differently
		text := driverName + ": " + status.Convert(err).Message()
		answer = object{"Err": text, "Error": text}
	}
	if answer == nil {
		answer = object{}
	}
	_ = json.NewEncoder(w).Encode(answer) // it fails only if the engine has gone
}

func createNetwork(_ context.Context, r request) (object, error) {
	for _, pool := range append(r.IPv4Data, r.IPv6Data...) {
		if pool.AddressSpace != driverName {
			return nil, errByHand
		}
	}
	return nil, nil
}

func (d *driver) createEndpoint(_ context.Context, r request) (object, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	j := Join{Key: r.EndpointID}
	for _, p := range []netip.Prefix{r.Interface.Address, r.Interface.AddressIPv6} {
		if ep, ok := d.reserved[p.Addr()]; ok {
			j.Attachment.Network = ep.Network
			j.Reserved, j.Attachment.Addrs = append(j.Reserved, ep), append(j.Attachment.Addrs, p.Addr())
		} else if p.IsValid() {
			return nil, errForgotten
		}
	}
	if len(j.Reserved) == 0 {
		return nil, errByHand
	}
	var answer object // the engine refuses an answer that repeats a value of the request
	switch mac, _ := net.ParseMAC(r.Interface.MacAddress); {
	case r.Interface.MacAddress == "":
		j.Attachment.MAC = j.Reserved[0].MAC
		answer = object{"Interface": object{"MacAddress": j.Attachment.MAC.String()}}
	case len(mac) == len(model.MAC{}):
		j.Attachment.MAC = model.MAC(mac)
	default:
		return nil, fmt.Errorf("%q is not an Ethernet address", r.Interface.MacAddress)
	}
	d.created[j.Key] = j
	return answer, nil
}

// takeCreated returns an endpoint that has not joined yet, and forgets it.
func (d *driver) takeCreated(key string) (Join, bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	j, ok := d.created[key]
	delete(d.created, key)
	return j, ok
}

func (d *driver) join(ctx context.Context, r request) (object, error) {
	j, ok := d.takeCreated(r.EndpointID)
	if !ok {
		return nil, errForgotten
	}
	j.Netns = reachable(ctx, r.SandboxKey)
	link, gateways, err := d.node.Join(ctx, j)
	if err != nil {
		return nil, err
	}
	for _, addr := range j.Attachment.Addrs {
		d.takeReserved(addr)
	}
	answer := object{
		"InterfaceName":         object{"SrcName": link, "DstPrefix": "eth"},
		"DisableGatewayService": true, // otherwise the engine gives an internal network a way out
	}
	for _, gateway := range gateways {
		if gateway.Is4() {
			answer["Gateway"] = gateway
		} else {
			answer["GatewayIPv6"] = gateway
		}
	}
	if routes := d.routesOnLink(j); len(routes) > 0 {
		answer["StaticRoutes"] = routes
	}
	return answer, nil
}

// routesOnLink returns the routes to the other subnets of the network. The container needs them before it starts.
func (d *driver) routesOnLink(j Join) (out []object) {
	const connected = 1 // the engine's type of a route without a gateway
	var addrs []netip.Prefix
	for _, a := range j.Attachment.Addrs {
		addrs = append(addrs, netip.PrefixFrom(a, a.BitLen()))
	}
	networks, _ := d.node.Networks()
	for _, n := range networks {
		if n.ID != j.Attachment.Network {
			continue
		}
		for _, p := range n.SubnetsBeside(addrs) {
			out = append(out, object{"Destination": p, "RouteType": connected})
		}
	}
	return out
}

type portBinding struct {
	Proto                       uint8 // number of the IP protocol
	Port, HostPort, HostPortEnd uint16
	HostIP                      netip.Addr
}

// publish is called for each endpoint that is a container's gateway. From Docker 28 on, each family may have its own.
func (d *driver) publish(ctx context.Context, r request) (object, error) {
	var ports []model.PortSpec
	for _, b := range r.Options.Ports {
		protocol, ok := map[uint8]model.Protocol{6: model.TCP, 17: model.UDP}[b.Proto]
		if !ok {
			return nil, fmt.Errorf("port %d: a container publishes tcp and udp alone", b.Port)
		}
		p := model.PortSpec{Protocol: protocol, Target: b.Port, Published: b.HostPort, Mode: model.PublishHost}
		if b.HostPortEnd > b.HostPort {
			p.PublishedTo = b.HostPortEnd
		}
		p = p.At(b.HostIP.Unmap())
		if !slices.Contains(ports, p) {
			ports = append(ports, p)
		}
	}
	return nil, d.node.Publish(ctx, r.EndpointID, ports)
}

func (d *driver) leave(ctx context.Context, r request) (object, error) {
	return nil, d.node.Leave(ctx, r.EndpointID)
}

func (d *driver) deleteEndpoint(ctx context.Context, r request) (object, error) {
	d.takeCreated(r.EndpointID)
	return nil, d.node.Release(ctx, r.EndpointID)
}
