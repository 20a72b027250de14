package main

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	"sigs.k8s.io/json"
	kind "sigs.k8s.io/kind/pkg/apis/config/v1alpha4"
	"sigs.k8s.io/yaml"
)

// decode reads the documents of a file in deploy/kind as strictly as an API server does.
func decode(t *testing.T, name string, into ...any) {
	b, err := os.ReadFile("../kind/" + name)
	check(t, err)
	documents := strings.Split(string(b), "\n---\n")
	if len(documents) != len(into) {
		t.Fatalf("%s has %d documents, want %d", name, len(documents), len(into))
	}
	for i, text := range documents {
		b, err := yaml.YAMLToJSONStrict([]byte(text))
		check(t, err)
		if unknown, err := json.UnmarshalStrict(b, into[i]); err != nil || len(unknown) > 0 {
			t.Fatalf("%s: %v %v", name, err, unknown)
		}
	}
}

func TestKindManifests(t *testing.T) {
	var (
		cluster   kind.Cluster
		namespace core.Namespace
		set       apps.DaemonSet
		cleanup   batch.Job
	)
	decode(t, "cluster.yaml", &cluster)
	decode(t, "daemonset.yaml", &namespace, &set)
	decode(t, "cleanup.yaml", &cleanup)
	if len(cluster.Nodes) != 3 {
		t.Errorf("the cluster has %d nodes", len(cluster.Nodes))
	}
	if set.GroupVersionKind() != apps.SchemeGroupVersion.WithKind("DaemonSet") || set.Namespace != namespace.Name ||
		!maps.Equal(set.Spec.Selector.MatchLabels, set.Spec.Template.Labels) {
		t.Errorf("the DaemonSet has a wrong kind, namespace or selector: %+v", set)
	}
	// With --help, an unknown flag is still an error.
	for _, pod := range []core.PodTemplateSpec{set.Spec.Template, cleanup.Spec.Template} {
		sh(t, "../..", `go run ./cmd/swarmnet "$@" --help`, pod.Spec.Containers[0].Args...)
	}
}

func TestVagrantfile(t *testing.T) {
	need(t, "vagrant")
	sh(t, "../..", `cp -r deploy "$1"; cd "$1"; mkdir dist; touch dist/swarmnet_1.0.0_amd64.deb
		export VAGRANT_HOME=$PWD/home VAGRANT_CHECKPOINT_DISABLE=1 SWARMNET_BOX=
		cd deploy/vagrant
		vagrant validate --ignore-provider
		SWARMNET_BARE=1 vagrant validate --ignore-provider
		for provider in libvirt virtualbox; do # there is no box, and ours would not serve the second
			if vagrant up --provider $provider 2>error; then exit 1; fi
			test "$(grep -c . error) $(grep -c 'set SWARMNET_BOX' error)" = '1 1' || { cat error; exit 1; }
		done
		grep -q 'needs the provider libvirt' error`, t.TempDir())
}

func TestShellScripts(t *testing.T) {
	need(t, "shellcheck")
	sh(t, "..", `shellcheck -x -P SCRIPTDIR form.sh hooks/*.sh kind/*.sh vagrant/*.sh
		(cd ../e2e/hosts; shellcheck ../*.sh vagrant/*.sh kind/*.sh kind/etcd kind/stand-in kind/node/usr/local/bin/*)
		(cd ../examples/backup; shellcheck swarmnet-restic swarmnet-restic-restore)
		for script in package/p*.sh; do cat package/common.sh $script | shellcheck -; done`)
}

// After= alone starts nothing, and with Requires= a restart of containerd would restart the daemon.
func TestUnitWantsWhatItWaitsFor(t *testing.T) {
	text, err := os.ReadFile("../swarmnet.service")
	check(t, err)
	units := map[string][]string{}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(line, "=")
		units[key] = append(units[key], strings.Fields(value)...)
	}
	for _, unit := range units["After"] {
		if !slices.Contains(units["Wants"], unit) {
			t.Errorf("nothing starts %s", unit)
		}
	}
}
