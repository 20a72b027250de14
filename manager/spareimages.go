package manager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/swarmnet/swarmnet/internal/timing/wake"
	"github.com/swarmnet/swarmnet/internal/util/ordered"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// The pause between two counts doubles from the first of these to the second, until images or nodes change.
const leastSparePause, mostSparePause = 2 * time.Second, 10 * time.Minute

// keepSpareImages makes sure that two nodes have each image of a service or its rollback, until ctx ends.
func (s *relayServer) keepSpareImages(ctx context.Context) error {
	defer s.keepers.Clear()
	var last []string
	pause, due := leastSparePause, time.Now()
	for wake.Sleep(ctx, leastSparePause) {
		changed := s.m.Changed()
		images, nodes := s.imagesAndKeepers()
		now := slices.Sorted(maps.Keys(images))
		for _, n := range nodes {
			now = append(now, string(n.ID))
		}
		if !slices.Equal(now, last) {
			last, pause, due = now, leastSparePause, time.Now()
		}
		if !time.Now().Before(due) {
			pause = min(2*pause, mostSparePause)
			if len(nodes) < 2 || len(images) == 0 || s.addSpares(ctx, images, nodes) {
				pause = mostSparePause
			}
			due = time.Now().Add(pause)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(time.Until(due)):
		}
	}
	return nil
}

// imagesAndKeepers returns the images of the services, each with the placement of one, and the nodes that count.
func (s *relayServer) imagesAndKeepers() (images map[string]model.Placement, nodes []model.Node) {
	v := s.m.View().Shared()
	images = map[string]model.Placement{}
	for service := range v.Services() {
		for _, spec := range []*model.ServiceSpec{service.Previous, &service.Spec} {
			if spec != nil && spec.Task.Container != nil && !service.Removing {
				images[spec.Task.Image()] = spec.Task.Placement
			}
		}
	}
	for n := range v.Nodes() {
		retires := n.Spec.Availability == model.AvailabilityDrain && n.Spec.Role != model.RoleManager
		if sharesImages(*n) && n.Status.State == model.NodeReady && !retires {
			nodes = append(nodes, *n)
		}
	}
	return images, nodes
}

// addSpares requests another copy of each image that fewer than two of some nodes have. It reports whether there is
// no such image.
func (s *relayServer) addSpares(ctx context.Context, images map[string]model.Placement, nodes []model.Node) bool {
	source, holds := map[string]*pb.ImageCopy{}, map[[2]string]bool{}
	for _, c := range s.copiesOf(ctx, slices.Collect(maps.Keys(images)), 0).GetCopies() {
		source[c.GetImage()] = cmp.Or(source[c.GetImage()], c)
		if c.GetDigest() == source[c.GetImage()].GetDigest() {
			holds[[2]string{c.GetImage(), c.GetNode()}] = true
		}
	}
	ask, done := s.m.askNodes()
	defer done()
	complete := true
	for image, placement := range images {
		lacking := slices.DeleteFunc(slices.Clone(nodes), func(n model.Node) bool {
			return holds[[2]string{image, string(n.ID)}]
		})
		if len(nodes)-len(lacking) >= 2 {
			s.keepers.Delete(image)
			continue
		}
		complete = false
		// Without a digest, a spare copy would become the meaning of a tag on its node.
		if ref, _ := model.ParseImage(image); source[image] == nil || ref.Digest == "" {
			continue
		}
		q := &pb.KeepImageQuestion{Source: source[image], Manager: s.m.cfg.AdvertiseAddr}
		for _, n := range keepersFor(image, placement, lacking) {
			s.keepers.Store(image, n.ID)
			if _, err := ask(ctx, n, &pb.Question{What: &pb.Question_KeepImage{KeepImage: q}}); err == nil {
				break
			}
		}
	}
	return complete
}

// keepersFor returns the nodes that may have a spare copy: managers, who are trusted with everything, and then workers
// that could get a task with the image.
func keepersFor(image string, p model.Placement, nodes []model.Node) []model.Node {
	ordered.SortBy(nodes, func(n model.Node) string { return model.DeriveID(image + string(n.ID)) })
	fits, runs := p.Matcher(), model.Placement{Platforms: p.Platforms}.Matcher()
	var managers, workers []model.Node
	for _, n := range nodes {
		if n.Spec.Role == model.RoleManager && runs(n) {
			managers = append(managers, n)
		} else if fits(n) {
			workers = append(workers, n)
		}
	}
	return append(managers, workers...)
}
