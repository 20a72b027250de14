// Package readonly contains the panics of calls that only read. A panic in another call ends the daemon, because it may
// have left a change half done.
package readonly

import (
	"context"
	"log/slog"
	"net/http"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/swarmnet/swarmnet/internal/auth/rpcauth"
	"github.com/swarmnet/swarmnet/internal/util/panics"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// privileged are the methods that only read, although the role read-only may not call them.
var privileged = []string{
	pb.Autolock_GetUnlockKey_FullMethodName,
	pb.Control_CheckChanges_FullMethodName,
	pb.Control_FindPaths_FullMethodName,
	pb.Control_PlanBinds_FullMethodName,
	pb.Control_GetJoinToken_FullMethodName,
	pb.Control_ListJoinTokens_FullMethodName,
	pb.Control_ServiceLogs_FullMethodName,
	pb.Diagnosis_Capture_FullMethodName,
	pb.Diagnosis_TraceTask_FullMethodName,
	pb.Dispatcher_Ask_FullMethodName,
	pb.Dispatcher_DeletedTasks_FullMethodName,
	pb.Dispatcher_Probe_FullMethodName,
	pb.Dispatcher_VolumeNeeds_FullMethodName,
	pb.ImageUse_NamedImages_FullMethodName,
	pb.Images_CheckLogin_FullMethodName,
	pb.Local_Capture_FullMethodName,
	pb.Local_Diff_FullMethodName,
	pb.Local_Doctor_FullMethodName,
	pb.Local_GetExec_FullMethodName,
	pb.Local_Logs_FullMethodName,
	pb.Local_ReadFiles_FullMethodName,
	pb.Local_SaveImages_FullMethodName,
	pb.Local_StatFile_FullMethodName,
	pb.Local_Trace_FullMethodName,
	pb.Relay_FindImage_FullMethodName,
	pb.Transfer_ReadBlob_FullMethodName,
}

type guard struct {
	rules rpcauth.Rules
	log   *slog.Logger
}

// Options returns the options for a gRPC server on which such a call fails with INTERNAL.
func Options(rules rpcauth.Rules, log *slog.Logger) []grpc.ServerOption {
	g := guard{rules, log}
	return []grpc.ServerOption{grpc.ChainUnaryInterceptor(g.unary), grpc.ChainStreamInterceptor(g.stream)}
}

func (g guard) call(method string, handle func() error) (err error) {
	rule, known := g.rules[method]
	reads := known && rule.Role == model.AdminReadOnly || slices.Contains(privileged, method)
	if !reads {
		return handle()
	}
	if p := panics.Catch(func() { err = handle() }); p != nil {
		return status.Error(codes.Internal, p.Report(g.log, method).Error())
	}
	return err
}

func (g guard) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	var answer any
	err := g.call(info.FullMethod, func() (err error) {
		answer, err = next(ctx, req)
		return err
	})
	return answer, err
}

func (g guard) stream(srv any, s grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	return g.call(info.FullMethod, func() error { return next(srv, s) })
}

// Handler reports the panics of an HTTP handler that changes the node only through gRPC. It then breaks the
// connection, because a part of the answer may have been sent.
func Handler(h http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := panics.Catch(func() { h.ServeHTTP(w, r) })
		if p == nil {
			return
		}
		if p.Value != http.ErrAbortHandler {
			_ = p.Report(log, r.Method+" "+r.URL.Path)
		}
		panic(http.ErrAbortHandler)
	})
}
