package cli

import (
	"context"
	"maps"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// namePatterns are the regular expressions of name filters, by their text.
type namePatterns map[string]*regexp.Regexp

func parseNamePatterns(filters []string) (out namePatterns, err error) {
	out = namePatterns{}
	for _, f := range filters {
		if v, ok := cutKey(f, "name"); ok {
			if out[v], err = regexp.Compile(v); err != nil {
				return nil, usagef("--filter %q: %v", f, err)
			}
		}
	}
	return out, nil
}

// psFilters has the parsed values of the filters of ps.
type psFilters struct {
	names   namePatterns
	labels  *labelReader
	created map[string]time.Time // of the sandboxes that since and before name
	stopped bool                 // a filter for a state includes stopped sandboxes, as in Docker
}

func (f *psFilters) parse(ctx context.Context, a *app, filters []string) (err error) {
	if f.names, err = parseNamePatterns(filters); err != nil {
		return err
	}
	f.created, f.labels = map[string]time.Time{}, a.labelReader(ctx)
	for _, filter := range filters {
		switch key, v, ok := strings.Cut(filter, "="); {
		case !ok: // parseFilters refuses it
		case key == "status":
			f.stopped = true
		case key == "exited":
			f.stopped = true
			if _, err := strconv.ParseUint(v, 10, 8); err != nil {
				return usagef("--filter %q: expected an exit status from 0 to 255", filter)
			}
		case key == "since", key == "before":
			s, _, err := a.ops().Sandbox(ctx, v)
			if err != nil {
				return err
			}
			f.created[v] = s.Meta.CreatedAt
		}
	}
	return nil
}

// funcs returns the filters by key. They may be called after parse.
func (f *psFilters) funcs() map[string]filterFunc[listed] {
	out := map[string]filterFunc[listed]{
		"label": func(l listed, v string) bool { return ops.HasLabel(f.labels.of(l.sandboxInfo), v) },
	}
	for _, key := range ops.SandboxFilterKeys() {
		out[key] = func(l listed, v string) bool {
			return ops.SandboxFilters{Names: f.names, Created: f.created}.Match(l.sandboxInfo, l.networks, key, v)
		}
	}
	exact := out["ancestor"]
	out["ancestor"] = func(l listed, v string) bool { // unlike in Docker, a name without a tag means every tag
		image, err := model.ParseImage(l.Spec.Task.Image())
		return exact(l, v) || err == nil && v == image.Repository()
	}
	return out
}

// labelReader gives filters the labels of sandboxes. As in Docker, a container also has those of its image.
type labelReader struct {
	images func() ([]*pb.Image, error)
	node   func() string // its id
	err    error         // set if the labels of an image were needed, and could not be read
}

func (a *app) labelReader(ctx context.Context) *labelReader {
	return &labelReader{
		images: sync.OnceValues(func() ([]*pb.Image, error) { return a.listImages(ctx, listFlags{}) }),
		node: sync.OnceValue(func() string {
			info, _ := a.info(ctx) // the daemon has just listed its containers
			return info.GetNodeId()
		}),
	}
}

func (r *labelReader) of(s sandboxInfo) map[string]string {
	labels := map[string]string{}
	if ref, err := model.ParseImage(s.Spec.Task.Image()); err == nil {
		var images []*pb.Image
		images, r.err = r.images()
		for _, m := range images {
			if m.GetDigest() == ref.Digest || imageName(m) == ref.String() {
				maps.Copy(labels, m.GetConfig().GetLabels())
			}
		}
	}
	maps.Copy(labels, s.Spec.Task.Labels)
	if s.Service != "" {
		maps.Copy(labels, ops.SwarmLabels(s, r.node()))
	}
	return labels
}
