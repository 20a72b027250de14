package dockerapi

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"io/fs"
	"net/http"

	"github.com/moby/moby/api/types/container"
	"google.golang.org/grpc"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/internal/rpc/chunks"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// onFile is like onTask, but keeps the error for a missing file.
func onFile(serve func(*call, nodeAPI, *pb.FileRef) error) func(*call) error {
	return onNode(func(c *call, api nodeAPI) error {
		api, b, err := c.findTask(api)
		if err != nil {
			return err
		}
		return serve(c, api, &pb.FileRef{Ref: string(b.ID), Path: c.query("path")})
	})
}

// getArchive also answers HEAD.
func (c *call) getArchive(api nodeAPI, file *pb.FileRef) error {
	m, err := api.StatFile(c.ctx, file)
	if ops.IsNotFound(err) { // clients look for these words
		return fail(http.StatusNotFound, "Could not find the file %s in container %s", file.GetPath(), c.ref())
	} else if err != nil {
		return err
	}
	stat, err := json.Marshal(container.PathStat{
		Name: m.GetName(), Size: m.GetSize(), Mode: fs.FileMode(m.GetMode()), Mtime: m.GetModified().AsTime(),
		LinkTarget: m.GetLinkTarget(),
	})
	if err != nil {
		return err
	}
	c.Header().Set("X-Docker-Container-Path-Stat", base64.StdEncoding.EncodeToString(stat))
	if c.req.Method == http.MethodHead {
		return c.reply(http.StatusOK, nil)
	}
	return c.replyTar(api.ReadFiles(c.ctx, file))
}

func (c *call) putArchive(api nodeAPI, dir *pb.FileRef) error {
	req := &pb.WriteFilesRequest{Dir: dir, ReplaceDirs: !c.flag("noOverwriteDirNonDir"), Chown: c.flag("copyUIDGID")}
	if err := ops.WriteFiles(c.ctx, api, req, c.req.Body); err != nil {
		return err
	}
	return c.reply(http.StatusOK, nil)
}

func (c *call) replyTar(stream grpc.ServerStreamingClient[pb.TarChunk], err error) error {
	stream, err = accepted(stream, err)
	if err == nil {
		_, err = io.Copy(c.stream("application/x-tar"), chunks.Reader(stream.Recv))
	}
	return err
}
