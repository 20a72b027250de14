package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/swarmnet/swarmnet/internal/auth/ca"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The sizes are those of etcd's own measurements.
const (
	valueSize      = 256 // octets
	maxConnections = 100 // clients beyond share them
	writeWarmUp    = time.Second
)

// writeResult is what came of the writes of one run.
type writeResult struct {
	Writes  int     // within the time that was measured
	All     int     // with those of the warm-up
	Failed  int     // of all
	Rate    float64 // a second
	Latency float64 // of half the writes at most, in milliseconds
}

// writeTarget is one of the two systems: how to reach a member, and what a small write is there.
type writeTarget struct {
	creds  credentials.TransportCredentials
	method string
	// leads reports whether the member at the other end is the leader.
	leads func(context.Context, *grpc.ClientConn) (bool, error)
	// request returns the n-th write of a client.
	request func(client, n int) ([]byte, error)
}

// writeLoad has clients write as fast as they are answered, each one write at a time. A single client speaks to the leader, more are spread over all
// members.
func writeLoad(ctx context.Context, args []string, out io.Writer) error {
	fs := flag.NewFlagSet("write", flag.ContinueOnError)
	api, certs := fs.String("api", "", ""), fs.String("certs", "", "")
	clients, span := fs.Int("clients", 1, ""), fs.Duration("span", 3*time.Second, "")
	if err := fs.Parse(args); err != nil {
		return err
	}
	t, err := newWriteTarget(ctx, *api, *certs, fs.Args())
	if err != nil {
		return err
	}
	conns, err := connectAll(ctx, t, fs.Args(), min(*clients, maxConnections))
	if err != nil {
		return err
	}
	r, err := writeAll(ctx, t, conns, *clients, *span)
	for _, c := range conns {
		c.Close()
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(r)
}

func newWriteTarget(ctx context.Context, api, certs string, members []string) (*writeTarget, error) {
	var parts [3][]byte
	for i, name := range []string{"cert.pem", "key.pem", "ca.pem"} {
		b, err := os.ReadFile(filepath.Join(certs, name))
		if err != nil {
			return nil, err
		}
		parts[i] = b
	}
	if api == "etcd" {
		return etcdTarget(parts)
	}
	return controlTarget(ctx, parts, members)
}

// controlTarget changes a label of a node.
func controlTarget(ctx context.Context, certs [3][]byte, members []string) (*writeTarget, error) {
	id, err := ca.ParseIdentity(certs[0], certs[1], certs[2])
	if err != nil {
		return nil, err
	}
	creds := credentials.NewTLS(id.ClientTLS())
	conn, err := grpc.NewClient("passthrough:///"+members[0], grpc.WithTransportCredentials(creds))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	list, err := pb.NewControlClient(conn).ListNodes(ctx, &pb.ListNodesRequest{})
	if err != nil {
		return nil, err
	}
	nodes := list.GetNodes()
	return &writeTarget{
		creds:  creds,
		method: pb.Control_UpdateNode_FullMethodName,
		leads: func(_ context.Context, c *grpc.ClientConn) (bool, error) {
			return slices.ContainsFunc(list.GetManagers(), func(m *pb.ManagerStatus) bool {
				return m.GetLeader() && strings.HasSuffix(c.Target(), "/"+m.GetAddr())
			}), nil
		},
		request: func(client, n int) ([]byte, error) {
			node := nodes[client%len(nodes)]
			return proto.Marshal(&pb.UpdateNodeRequest{Ref: node.GetId(), Spec: &pb.NodeSpec{
				Role: node.GetSpec().GetRole(), Labels: map[string]string{"bench": writeValue(client, n)},
			}})
		},
	}, nil
}

// etcdTarget puts a key, which each client has for itself. The messages are made by hand, so that both systems are driven by the same code.
func etcdTarget(certs [3][]byte) (*writeTarget, error) {
	cert, err := tls.X509KeyPair(certs[0], certs[1])
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certs[2])
	return &writeTarget{
		creds:  credentials.NewTLS(&tls.Config{MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{cert}, RootCAs: roots}),
		method: "/etcdserverpb.KV/Put",
		leads: func(ctx context.Context, c *grpc.ClientConn) (bool, error) {
			var status []byte
			if err := c.Invoke(ctx, "/etcdserverpb.Maintenance/Status", []byte{}, &status); err != nil {
				return false, err
			}
			header, leader := etcdField(status, 1), etcdField(status, 4)
			member := etcdField(header, 2)
			return len(leader) > 0 && string(leader) == string(member), nil
		},
		request: func(client, n int) ([]byte, error) {
			b := protowire.AppendTag(nil, 1, protowire.BytesType)
			b = protowire.AppendBytes(b, binary.BigEndian.AppendUint64(nil, uint64(client)))
			b = protowire.AppendTag(b, 2, protowire.BytesType)
			return protowire.AppendString(b, writeValue(client, n)), nil
		},
	}, nil
}

// etcdField returns a field of an encoded message as it is encoded: what a message or a text holds, or a number's octets.
func etcdField(msg []byte, want protowire.Number) []byte {
	for len(msg) > 0 {
		num, typ, n := protowire.ConsumeTag(msg)
		if n < 0 {
			return nil
		}
		msg = msg[n:]
		size := protowire.ConsumeFieldValue(num, typ, msg)
		if size < 0 {
			return nil
		}
		if num == want {
			if typ == protowire.BytesType {
				v, _ := protowire.ConsumeBytes(msg)
				return v
			}
			return msg[:size]
		}
		msg = msg[size:]
	}
	return nil
}

func writeValue(client, n int) string { return fmt.Sprintf("%0*d", valueSize, client<<32|n) }

// connectAll makes connections to the members in turn, the leader first.
func connectAll(ctx context.Context, t *writeTarget, members []string, n int) ([]*grpc.ClientConn, error) {
	dial := func(addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(t.creds), grpc.WithDefaultCallOptions(grpc.ForceCodecV2(asItIs{})))
	}
	var leader string
	err := until(ctx, time.Minute, "a leader", func() (bool, error) {
		for _, addr := range members {
			c, err := dial(addr)
			if err != nil {
				return false, err
			}
			leads, err := t.leads(ctx, c)
			c.Close()
			if err == nil && leads {
				leader = addr
				return true, nil
			}
		}
		return false, nil
	})
	if err != nil {
		return nil, err
	}
	members = append([]string{leader}, slices.DeleteFunc(slices.Clone(members), func(a string) bool { return a == leader })...)
	var out []*grpc.ClientConn
	for i := range n {
		c, err := dial(members[i%len(members)])
		if err != nil {
			return nil, err
		}
		out = append(out, c)
	}
	return out, nil
}

// writeAll has the clients write: first to warm up, then for a span that is measured.
func writeAll(ctx context.Context, t *writeTarget, conns []*grpc.ClientConn, clients int, span time.Duration) (writeResult, error) {
	// Each has made its connection before any begins.
	var ready, done sync.WaitGroup
	ready.Add(clients)
	start := make(chan struct{})
	var from, to time.Time
	results := make([]writeResult, clients)
	latencies, errs := make([][]time.Duration, clients), make([]error, clients)
	for i := range clients {
		done.Go(func() {
			r, conn := &results[i], conns[i%len(conns)]
			write := func(n int) error {
				req, err := t.request(i, n)
				if err != nil {
					return err
				}
				var answer []byte
				return conn.Invoke(ctx, t.method, req, &answer)
			}
			errs[i] = write(0)
			ready.Done()
			<-start
			for n := 1; errs[i] == nil && ctx.Err() == nil; n++ {
				began := time.Now()
				err := write(n)
				now := time.Now()
				if now.After(to) {
					return
				}
				if err != nil {
					r.Failed++
					continue
				}
				r.All++
				if began.After(from) {
					r.Writes++
					latencies[i] = append(latencies[i], now.Sub(began))
				}
			}
		})
	}
	ready.Wait()
	from = time.Now().Add(writeWarmUp)
	to = from.Add(span)
	close(start)
	done.Wait()
	if err := cmp.Or(ctx.Err(), cmp.Or(errs...)); err != nil {
		return writeResult{}, err
	}
	var sum writeResult
	for _, r := range results {
		sum.Writes, sum.All, sum.Failed = sum.Writes+r.Writes, sum.All+r.All, sum.Failed+r.Failed
	}
	if sum.Writes == 0 {
		return sum, errors.New("no write was answered")
	}
	all := slices.Concat(latencies...)
	slices.Sort(all)
	sum.Rate, sum.Latency = float64(sum.Writes)/span.Seconds(), all[len(all)/2].Seconds()*1000
	return sum, nil
}

// asItIs carries messages that are encoded already.
type asItIs struct{}

func (asItIs) Name() string { return "proto" }

func (asItIs) Marshal(v any) (mem.BufferSlice, error) {
	b, ok := v.([]byte)
	if !ok {
		return nil, fmt.Errorf("%T is no encoded message", v)
	}
	return mem.BufferSlice{mem.SliceBuffer(b)}, nil
}

func (asItIs) Unmarshal(data mem.BufferSlice, v any) error {
	b, ok := v.(*[]byte)
	if !ok {
		return fmt.Errorf("%T holds no encoded message", v)
	}
	*b = data.Materialize()
	return nil
}
