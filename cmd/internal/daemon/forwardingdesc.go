package daemon

import (
	"context"

	"google.golang.org/grpc"
)

// forwardingDesc returns a copy of desc that passes each call to the implementation from current, or refuses it with
// the error of current. The local socket serves the admin API this way, because the manager starts and stops with the
// node's role.
func forwardingDesc(desc grpc.ServiceDesc, current func() (any, error)) *grpc.ServiceDesc {
	out := desc
	out.HandlerType = nil // the registered placeholder implements nothing
	out.Methods = make([]grpc.MethodDesc, len(desc.Methods))
	for i, m := range desc.Methods {
		out.Methods[i] = grpc.MethodDesc{
			MethodName: m.MethodName,
			Handler: func(_ any, ctx context.Context, dec func(any) error, in grpc.UnaryServerInterceptor) (any, error) {
				impl, err := current()
				if err != nil {
					return nil, err
				}
				return m.Handler(impl, ctx, dec, in)
			},
		}
	}
	out.Streams = make([]grpc.StreamDesc, len(desc.Streams))
	for i, s := range desc.Streams {
		out.Streams[i] = s
		out.Streams[i].Handler = func(_ any, stream grpc.ServerStream) error {
			impl, err := current()
			if err != nil {
				return err
			}
			return s.Handler(impl, stream)
		}
	}
	return &out
}
