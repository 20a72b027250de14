package imagetags

import (
	"cmp"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/swarmnet/swarmnet/model"
	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
	"github.com/swarmnet/swarmnet/proto/wire"
)

// registry returns the answer for a digest, or for "404", "401" and "down".
func registry(word string) Registry {
	failures := map[string]error{
		"404":  model.CauseNotInRegistry.Errorf("absent"),
		"401":  wire.Failed(model.CauseDenied, "denied"),
		"down": errors.New("no route"),
	}
	if err := failures[word]; err != nil {
		return Registry{Err: err}
	}
	return Registry{Digest: word}
}

// recordOf replays steps: load:DIGEST:REGISTRY, arm:DIGEST:REGISTRY, see:REGISTRY, rmi and forget.
func recordOf(steps string) (t model.ImageTag) {
	for step := range strings.FieldsSeq(steps) {
		switch words := strings.Split(step, ":"); words[0] {
		case "load", "arm":
			load := model.ImageLoad{Digest: words[1], Nodes: []model.NodeID{"n"}}
			load.Platforms = map[string][]string{"load": {"linux/amd64"}, "arm": {"linux/arm64"}}[words[0]]
			t = Load(t, load, registry(words[2]).Answer())
		case "see":
			t = See(t, registry(words[1]).Answer())
		case "rmi":
			t = Release(t, "n")
		case "forget":
			t = Forget(t)
		}
	}
	return t
}

// copiesOf parses DIGEST@manager, DIGEST@worker and DIGEST@pulled.
func copiesOf(words string) (copies []*pb.ImageCopy) {
	for word := range strings.FieldsSeq(words) {
		digest, where, _ := strings.Cut(word, "@")
		c := &pb.ImageCopy{Digest: digest, NodeName: where, Manager: where == "manager"}
		c.Platforms = []string{"linux/amd64"}
		if where != "pulled" {
			c.LoadedHere = true
			c.Loaded = timestamppb.Now()
		}
		copies = append(copies, c)
	}
	return copies
}

func TestChoose(t *testing.T) {
	const adopt, noLoads = "swarmnet --node worker tag", "no loads"
	for name, c := range map[string]struct {
		image, record, copies, silent, missing, running, registry string
		want, says                                                string
	}{
		"a load hides the registry's": {record: "load:1:r", registry: "r", want: "1", says: "image forget"},
		"a push ends a load":          {record: "load:1:r", registry: "s", want: "s", says: "has moved"},
		"so does the first push":      {record: "load:1:404", registry: "r", want: "r", says: "has moved"},
		"a push of the load does not": {record: "load:1:r see:1", registry: "1", want: "1"},
		"nor does a deleted tag":      {record: "load:1:r", registry: "404", want: "1"},
		"an outage leaves a load":     {record: "load:1:r", registry: "down", want: "1", says: "may have a newer"},
		"a denial may hide a push":    {record: "load:1:r", running: "1", registry: "401", says: "denied"},
		"so may an outage":            {record: "load:1:r", running: "1", registry: "down", says: "no route"},
		"a denial stops no new load": {
			record: "load:1:r", running: "r", registry: "401", want: "1", says: "may have a newer",
		},
		"an ended load stays away":  {record: "load:1:r see:s see:r", copies: "1@manager", want: noLoads},
		"a load in an outage lasts": {record: "load:1:r load:2:down", registry: "r", want: "2", says: "hides"},
		"until a push": {
			record: "load:1:r load:2:down", registry: "s", want: "s", says: "may be older",
		},
		"a first answer is no push": {record: "load:1:401", registry: "r", want: "1", says: "hides"},
		"a second one is":           {record: "load:1:401 see:r", registry: "s", want: "s", says: "has moved"},
		"clocks do not count":       {record: "load:1:404 load:2:404", copies: "1@manager 2@manager", want: "2"},
		"a worker has no say": {
			record: "load:1:404", copies: "2@worker 1@manager", want: "1", says: adopt,
		},
		"a lost load is not replaced": {record: "load:1:r", missing: "1", registry: "r", says: "load it again"},
		"a service keeps its platform": {
			record: "load:1:404 arm:2:404", copies: "1@manager", running: "1", want: "1", says: "separately",
		},
		"a forgotten load is over":       {record: "load:1:r forget", copies: "1@manager", want: noLoads},
		"rmi brings no older load back":  {record: "load:1:404 load:2:404 rmi", copies: "1@manager", want: noLoads},
		"copies of a removed one serve":  {record: "load:1:404 rmi", copies: "1@worker", registry: "404", want: "1"},
		"a worker yields to a registry":  {copies: "2@worker", registry: "r", want: "r", says: adopt},
		"also to one that denies":        {copies: "2@worker", registry: "401", says: adopt},
		"and to one that is only down":   {copies: "2@worker r@pulled", registry: "down", says: adopt},
		"Docker Hub denies any name":     {image: "shop", copies: "2@worker", registry: "401", want: "2"},
		"a worker is the last source":    {copies: "2@worker", registry: "down", want: "2"},
		"an old load on a manager works": {copies: "2@manager", registry: "r", want: "2"},
		"it beats a worker's":            {copies: "2@worker 1@manager", running: "1", want: "1", says: adopt},
		"an upgrade takes nothing back":  {copies: "2@worker 1@manager", running: "2", want: "2", says: "not used"},
		"nor does an outage":             {copies: "1@worker", running: "r", registry: "down", says: adopt},
		"nor a silent node": {
			copies: "1@manager", silent: "n2", running: "2", says: "no answer from n2",
		},
	} {
		ref, _ := model.ParseImage(cmp.Or(c.image, "registry.example/app"))
		facts := Facts{
			Ref: ref, Running: c.running, Tag: recordOf(c.record), Missing: strings.Fields(c.missing),
			Found: &pb.ImageCopies{Copies: copiesOf(c.copies), Silent: strings.Fields(c.silent)},
		}
		choice := &pb.ResolveImageResponse{Digest: noLoads}
		var err error
		if facts.HasLoads() {
			choice, err = facts.Choose(registry(c.registry))
		}
		said := choice.GetWarning() + status.Convert(err).Message()
		if choice.GetDigest() != c.want || !strings.Contains(said, c.says) || (said == "") != (c.says == "") {
			t.Errorf("%s: got %q and %q, want %q and %q", name, choice.GetDigest(), said, c.want, c.says)
		}
	}
}
