package audit

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/spec/secrecy"
)

// Anybody who reaches a manager can cause refusals, so their records are limited.
const (
	refusalPeriod = 10 * time.Second
	maxRefusals   = 20 // in one period
)

type refusalLimit struct {
	since             time.Time // start of the period
	recorded, omitted int
}

// Calls returns the function for rpcauth.Guard.Audit. For a nil Log, it returns nil.
func (l *Log) Calls() func(rpcauth.Call) {
	return l.NodeCalls(func(string) string { return "" })
}

// NodeCalls is Calls for a server with containers. containerName returns the name for a reference, or "". Clients send
// ids, which say nothing once the container is removed.
func (l *Log) NodeCalls(containerName func(ref string) string) func(rpcauth.Call) {
	if l == nil {
		return nil
	}
	return func(c rpcauth.Call) { l.addCall(c, containerName) }
}

func (l *Log) addCall(c rpcauth.Call, containerName func(ref string) string) {
	if showsNode(c.Method) || c.Refused() && !l.admitRefusal() {
		return
	}
	r := Record{
		Time: time.Now(), Record: "call", Actor: c.Peer.Actor(), From: c.Peer.From, Cert: c.Peer.AdminCert(),
		Method: c.Method, Result: status.Code(c.Err).String(), Request: map[string]string{},
	}
	if c.Scope != nil {
		r.Scope = c.Scope.String()
	}
	switch {
	case c.Refused(): // other errors may quote a secret of the request
		r.Detail = status.Convert(c.Err).Message()
	case c.Stream && c.Err == nil:
		r.Result = "Started"
	}
	if m, ok := c.Request.(proto.Message); ok {
		summarise(m.ProtoReflect(), r.Request)
	}
	summariseFile(c.Request, containerName, r.Request)
	l.Add(r)
}

func (l *Log) admitRefusal() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := &l.refusals
	if time.Since(r.since) >= refusalPeriod {
		if l.err == nil {
			l.addGaps(false)
		}
		r.since, r.recorded = time.Now(), 0
	}
	if r.recorded == maxRefusals {
		r.omitted++
		l.wakeWriter()
		return false
	}
	r.recorded++
	return true
}

// showsNode reports whether a method only shows the state of a single node. These methods have no roles that tell.
func showsNode(method string) bool {
	switch method {
	case "Local/Info", "Local/Events", "Local/Diff", "Local/Doctor", "Local/Stats", "Local/Top", "Local/WaitSandbox",
		"Local/GetNetwork", "Local/GetSandbox", "Local/ListNetworks", "Local/ListSandboxes",
		"Local/CheckNetwork", "Local/ListKnownEndpoints", "Images/ListImages", "Images/ListVolumes", "Images/ResolveImage":
		return true
	}
	return false
}

// maxText limits a value of a request, in characters.
const maxText = 512

// summarise copies the fields of a request that name its object and its action, unless they are marked as secret. Any
// other field may have a secret, too.
func summarise(m protoreflect.Message, out map[string]string) {
	for f, v := range m.Range {
		if secrecy.Marked(f) && !secrecy.HasArguments(f) { // the log must tell what was run
			continue
		}
		switch name := string(f.Name()); name {
		case "spec", "start", "attachment", "container", "task", "scope", "stacks", "allow",
			"ref", "name", "sandbox", "service", "network", "image", "command", "entrypoint", "args", "user", "signal",
			"role", "to", "force", "rotate", "unlisted", "kind", "dry_run", "target":
			switch {
			case f.Message() == nil:
				out[name] = fmt.Sprintf("%.*s", maxText, valueText(f, v))
			case f.Cardinality() != protoreflect.Repeated:
				summarise(v.Message(), out)
			}
		}
	}
}

func valueText(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if f.IsList() {
		words := make([]string, min(v.List().Len(), maxText))
		for i := range words {
			words[i] = v.List().Get(i).String()
		}
		return strings.Join(words, " ")
	}
	if f.Enum() != nil {
		if e := f.Enum().Values().ByNumber(v.Enum()); e != nil {
			return string(e.Name())
		}
	}
	return v.String()
}
