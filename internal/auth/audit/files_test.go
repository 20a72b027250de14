package audit

import (
	"maps"
	"strings"
	"testing"

	pb "github.com/swarmnet/swarmnet/proto/swarmnet/v1"
)

func TestCopiesNameContainerAndPath(t *testing.T) {
	file := &pb.FileRef{Ref: "id", Path: strings.Repeat("/.", maxText) + "/etc"}
	want := map[string]string{"ref": "id", "container": "name of id", "path": file.GetPath()}
	for _, request := range []any{file, &pb.WriteFilesRequest{Dir: file, Data: []byte("sesame")}} {
		got := map[string]string{}
		summariseFile(request, func(ref string) string { return "name of " + ref }, got)
		if !maps.Equal(got, want) {
			t.Errorf("%T is recorded as %v", request, got)
		}
	}
}
