package cli

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/swarmnet/swarmnet/client/ops"
	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

// imageCommandsTimeout keeps ps usable while containerd hangs.
const imageCommandsTimeout = 3 * time.Second

// addImageCommands finds the commands of the containers that run their image's default, if containerd answers.
func (a *app) addImageCommands(ctx context.Context, all []listed) {
	runsDefault := func(l listed) bool { return l.Spec.Task.Container != nil && argsText(l.Spec.Task) == "" }
	if !slices.ContainsFunc(all, runsDefault) {
		return
	}
	images, err := a.images(ctx)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, imageCommandsTimeout)
	defer cancel()
	list, err := images.ListImages(ctx, &pb.ListImagesRequest{Containers: true})
	if err != nil {
		return
	}
	configs := map[string]*pb.ImageConfig{} // by digest and by name
	for _, m := range list.GetImages() {
		configs[m.GetDigest()] = m.GetConfig()
		configs[ops.ImageName(m)] = m.GetConfig()
	}
	for i, l := range all {
		ref, err := model.ParseImage(l.Spec.Task.Image())
		if err != nil || !runsDefault(l) {
			continue
		}
		startedWith := list.GetContainers()[string(l.ID)] // the tag may have moved since
		config := configs[cmp.Or(startedWith, ref.Digest, ref.Repository()+":"+ref.Tag)]
		all[i].imageCommand = strings.Join(slices.Concat(config.GetEntrypoint(), config.GetArgs()), " ")
	}
}
