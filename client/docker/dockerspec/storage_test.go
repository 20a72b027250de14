package dockerspec

import (
	"strings"
	"testing"

	"github.com/swarmnet/swarmnet/model"
)

func TestBindsOfDockersStorageNameTheAlternative(t *testing.T) {
	for source, want := range map[string]string{
		"/": "swarmnet_container_", "/containers": "docker.sock", "/volumes/db/_data": "volume db by its name",
		"/volumes/": "", "-other": "",
	} {
		_, notes, err := FromDocker(docker(t, `{"TaskTemplate":{"ContainerSpec":{"Image":"a",
			"Mounts":[{"Type":"bind","Target":"/a","Source":"/var/lib/docker`+source+`"}]}}}`), model.ServiceSpec{})
		if err != nil || (len(notes) == 0) != (want == "") || want != "" && !strings.Contains(notes[0].Text, want) {
			t.Errorf("%s: got %v, %v", source, notes, err)
		}
	}
}
