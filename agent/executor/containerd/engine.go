// Package containerd keeps images in containerd and runs containers there. The daemon fetches images and removes
// containers. Each task's shim (see package process) creates its container and follows it.
//
// The package uses containerd's gRPC API directly. Its client library would add to the start and the memory of every
// shim, also on nodes without containers.
//
// Where a comment says runc, it means either OCI runtime: see Config.OCIRuntime.
package containerd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/api/services/containers/v1"
	"github.com/containerd/containerd/api/services/content/v1"
	"github.com/containerd/containerd/api/services/images/v1"
	"github.com/containerd/containerd/api/services/snapshots/v1"
	"github.com/containerd/containerd/api/services/tasks/v1"
	"github.com/containerd/containerd/api/services/version/v1"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/swarmnet/swarmnet/agent/blame"
	"github.com/swarmnet/swarmnet/agent/executor"
	"github.com/swarmnet/swarmnet/internal/linux/rawfd"
	"github.com/swarmnet/swarmnet/internal/storage/registry"
	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/model"
)

// DefaultSocket is the usual address of containerd.
const DefaultSocket = "/run/containerd/containerd.sock"

const (
	ownerLabel  = "swarmnet.owner" // keeps the containers of daemons apart that share a containerd
	dialTimeout = 10 * time.Second
	callTimeout = 2 * time.Minute
	// patience is the time for which a task waits for a containerd that is starting.
	patience = 30 * time.Second
	// shortPatience replaces it after Container.Hurry. It lets containerd's shim reap the process.
	shortPatience = 500 * time.Millisecond
)

// Config is the configuration of an Engine.
type Config struct {
	Socket string
	// Cgroup is the path of the containers' parent in each hierarchy. It is unique to a daemon.
	Cgroup string
	// Volumes is the directory of the volumes.
	Volumes    string
	Registries registry.Client
	// Snapshotter stores the files of new containers: see CheckSnapshotter. If it is empty, a test decides.
	Snapshotter string `json:",omitempty"`
	// OCIRuntime starts containers: Runc, which is the default, or Crun.
	OCIRuntime string `json:",omitempty"`
}

// Engine is the containerd of a node. It connects when it is used. It is safe for concurrent use.
type Engine struct {
	Config
	// Peers returns the copies of an image on other nodes, the last loaded first. It may be nil.
	Peers func(context.Context, model.ImageRef) []Copy
	// Follow lets a tag on this node lead to the image that it means in the cluster, before a task starts. If it
	// reports false, the node decides. It may be nil.
	Follow func(context.Context, model.ImageRef, model.PullPolicy, Progress) (bool, error)

	hurried atomic.Bool
	revoked func() bool                                                         // see Spec
	mount   func(source, target, kind string, flags uintptr, data string) error // tests replace it
	removed chan struct{}                                                       // see Removed

	chosen atomic.Pointer[string] // the snapshotter of the last request

	fillings sync.Map // by volume: see lockFilling

	dialing sync.Mutex
	client  *client

	mu       sync.Mutex
	listed   *client                  // the connection at the last Look; nil: there was none
	known    map[model.TaskID]bool    // tasks that may have a container
	fetching map[string]chan struct{} // closed when the pull of a name ends
	failed   map[attempt]failure
	mounting map[model.TaskID]*mounting
}

// New returns an Engine without a connection.
func New(cfg Config) *Engine {
	return &Engine{
		Config: cfg, mount: unix.Mount, removed: make(chan struct{}, 1), known: map[model.TaskID]bool{},
		fetching: map[string]chan struct{}{}, mounting: map[model.TaskID]*mounting{}, failed: map[attempt]failure{},
	}
}

// client is a connection to one run of containerd.
type client struct {
	conn       *grpc.ClientConn
	version    string
	pid        int32
	containers containers.ContainersClient
	content    content.ContentClient
	images     images.ImagesClient
	snapshots  snapshots.SnapshotsClient
	tasks      tasks.TasksClient

	engine     *Engine
	contentDir atomic.Pointer[string]
	overlay    atomic.Pointer[string] // see overlayFault
	documents  documents
}

// namespace adds swarmnet's namespace of containerd to each request, and refuses those of a revoked run.
type namespace struct{ revoked func() bool }

func (namespace) RequireTransportSecurity() bool { return false }

func (n namespace) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	if n.revoked != nil && n.revoked() {
		return nil, errors.New("this run of the container is over")
	}
	return map[string]string{"containerd-namespace": "swarmnet"}, nil
}

// connect returns a working connection. A broken one is closed, so that nothing retries in the background.
func (e *Engine) connect(ctx context.Context) (*client, error) {
	e.dialing.Lock()
	defer e.dialing.Unlock()
	if e.client != nil {
		if e.client.conn.GetState() == connectivity.Ready {
			return e.client, nil
		}
		e.client.conn.Close()
	}
	var err error
	if e.client, err = dial(ctx, e.Socket, namespace{e.revoked}); err != nil {
		return nil, fmt.Errorf("%w at %s: %s", executor.ErrUnavailable, e.Socket, status.Convert(err).Message())
	}
	e.client.engine = e
	return e.client, nil
}

func dial(ctx context.Context, socket string, ns namespace) (*client, error) {
	if err := unix.Access(socket, unix.W_OK); err != nil {
		return nil, err
	}
	first, err := net.Dial("unix", socket)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	peer, err := rawfd.Peer(first.(*net.UnixConn))
	if err != nil || !seesUs(peer.Pid) {
		first.Close()
		return nil, errors.New("it runs in another pid namespace than the daemon")
	}
	unused := make(chan net.Conn, 1)
	unused <- first
	close(unused)
	once := func(context.Context, string) (net.Conn, error) {
		if conn, ok := <-unused; ok {
			return conn, nil
		}
		return nil, net.ErrClosed
	}
	conn, err := grpc.NewClient("passthrough:containerd", grpc.WithContextDialer(once), grpc.WithIdleTimeout(0),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithPerRPCCredentials(ns))
	if err != nil {
		first.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	v, err := version.NewVersionClient(conn).Version(ctx, &emptypb.Empty{})
	if err != nil {
		conn.Close()
		first.Close()
		return nil, err
	}
	return &client{
		conn: conn, version: cmp.Or(v.GetVersion(), "unknown"), pid: peer.Pid,
		containers: containers.NewContainersClient(conn),
		content:    content.NewContentClient(conn), images: images.NewImagesClient(conn),
		snapshots: snapshots.NewSnapshotsClient(conn), tasks: tasks.NewTasksClient(conn),
	}, nil
}

// seesUs reports whether a process has the same process ids. Otherwise paths below /proc would lead to other processes.
func seesUs(pid int32) bool {
	theirs, _ := os.Stat(fmt.Sprintf("/proc/%d/ns/pid", pid))
	ours, _ := os.Stat("/proc/self/ns/pid")
	return os.SameFile(theirs, ours)
}

// Close closes the connection. The next use opens another.
func (e *Engine) Close() {
	e.dialing.Lock()
	defer e.dialing.Unlock()
	if e.client != nil {
		e.client.conn.Close()
		e.client = nil
	}
}

// do calls use with a connection. If the connection breaks, the error is executor.ErrUnavailable.
func (e *Engine) do(ctx context.Context, use func(*client) error) error {
	c, err := e.connect(ctx)
	if err != nil {
		return err
	}
	err = use(c)
	if err != nil && (status.Code(err) == codes.Unavailable || c.conn.GetState() != connectivity.Ready) {
		return fmt.Errorf("%w at %s: the connection broke", executor.ErrUnavailable, e.Socket)
	}
	return plain(err)
}

// insist is like do, but tries again for a while if containerd is away.
func (e *Engine) insist(ctx context.Context, use func(*client) error) error {
	for seen := time.Now(); ; {
		err := e.do(ctx, func(c *client) error {
			defer func() { seen = time.Now() }()
			return use(c)
		})
		away := time.Since(seen)
		if !errors.Is(err, executor.ErrUnavailable) || away > patience || away > shortPatience && e.hurried.Load() {
			return err
		}
		if !wake.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
}

// plain removes gRPC's prefix from the text of an error, and recognizes a full disk, for which containerd has no code.
func plain(err error) error {
	s, ok := status.FromError(err)
	switch {
	case !ok || err == nil:
		return err
	case strings.Contains(strings.ToLower(s.Message()), ": "+unix.ENOSPC.Error()): // crun capitalizes it
		return model.CauseNoSpace.Errorf("containerd: %s", s.Message())
	}
	return errors.New("containerd: " + s.Message())
}

// ofSnapshotter blames the node for the failure of a request that does not depend on the content of an image.
func ofSnapshotter(err error) error {
	switch status.Code(err) {
	case codes.Unknown, codes.Internal, codes.InvalidArgument, codes.Unimplemented:
		return blame.Runtime(plain(err))
	}
	return err
}

// unless returns err, or nil if it has this code.
func unless(code codes.Code, err error) error {
	if status.Code(err) == code {
		return nil
	}
	return err
}

// Look checks whether containerd runs, and lists the containers after each of its starts. It sends no request while the
// connection lasts.
func (e *Engine) Look(ctx context.Context) error {
	var now *client
	err := e.do(ctx, func(c *client) (err error) {
		e.mu.Lock()
		same := e.listed == c
		e.mu.Unlock()
		if !same {
			for _, name := range e.entries(taskPrefix) {
				e.Expect(model.TaskID(name[len(taskPrefix):]))
			}
			err = e.eachContainer(ctx, c, func(m *containers.Container) { e.Expect(model.TaskID(m.GetID())) })
		}
		if err == nil {
			now = c
		}
		return err
	})
	e.mu.Lock()
	defer e.mu.Unlock()
	e.listed = now
	return err
}

// MayHaveChanged reports whether Look is due. It does not block.
func (e *Engine) MayHaveChanged() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.listed == nil {
		return unix.Access(e.Socket, unix.W_OK) == nil
	}
	return e.listed.conn.GetState() != connectivity.Ready
}

// Version returns the version of containerd at the last Look, or "" if it did not answer. e may be nil.
func (e *Engine) Version() string {
	if e == nil {
		return ""
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.listed == nil {
		return ""
	}
	return e.listed.version
}

// Expect notes that a task may have a container from now on.
func (e *Engine) Expect(id model.TaskID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.known[id] = true
}

func (e *Engine) expected(id model.TaskID) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.known[id]
}

// Tasks returns the tasks with a container that can be removed now, also those of earlier boots. e may be nil.
func (e *Engine) Tasks() []model.TaskID {
	if e.Version() == "" {
		return nil
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.known))
}

func (cfg Config) owner() string { return path.Base(cfg.Cgroup) }
