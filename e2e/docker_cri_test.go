package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	cri "k8s.io/cri-api/pkg/apis/runtime/v1"

	"github.com/swarmnet/swarmnet/internal/lab/labtest"
	"github.com/swarmnet/swarmnet/internal/linux/cgroup"
)

// The image of the pod's sandbox is a server, so the pod needs no further container.
const criConfig = `version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "` + whoamiImage + `"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {bin_dir = "%s", conf_dir = "%s/net.d"}
`

const criNetwork = `{"cniVersion": "1.0.0", "name": "app", "plugins": [{"type": "swarmnet-cni",
	"capabilities": {"portMappings": true, "dns": true, "io.kubernetes.cri.pod-annotations": true}}]}`

// TestContainersOfCRIAreMembers starts and removes a pod with the calls of a kubelet.
func TestContainersOfCRIAreMembers(t *testing.T) {
	longContainers(t)
	const loopback = "/usr/lib/cni/loopback"
	needContainers(t, "containerd", loopback)
	t.Parallel()
	c := upForEngines(t)
	plugins := filepath.Dir(ownPlugin(t))
	c.write("n2", "cri.toml", fmt.Sprintf(criConfig, plugins, c.dir("n2")))
	c.write("n2", "net.d/app.conflist", criNetwork)
	c.do("n2", "ln -s "+loopback+" "+plugins+`; mount -t tmpfs none /var/lib
		setsid containerd --config cri.toml --root "$1/root" --address "$1/s" >log 2>&1 </dev/null &`)
	c.until("n2", `ctr --address "$1/s" -n k8s.io image import `+whoamiArchive(t))
	conn, err := grpc.NewClient("unix://"+c.dir("n2")+"/s", grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	labtest.Eventually(t, "CRI to know the image", func() error {
		r, err := cri.NewImageServiceClient(conn).ImageStatus(t.Context(),
			&cri.ImageStatusRequest{Image: &cri.ImageSpec{Image: whoamiImage}})
		if err == nil && r.GetImage() == nil {
			err = fmt.Errorf("it lacks %s", whoamiImage)
		}
		return err
	})
	runtime := cri.NewRuntimeServiceClient(conn)
	pod, err := runtime.RunPodSandbox(t.Context(), &cri.RunPodSandboxRequest{Config: &cri.PodSandboxConfig{
		Metadata:     &cri.PodSandboxMetadata{Name: "one", Namespace: "default", Uid: "1"},
		Annotations:  map[string]string{"swarmnet.service": "web"},
		DnsConfig:    &cri.DNSConfig{Servers: []string{"127.0.0.11"}},
		PortMappings: []*cri.PortMapping{{HostPort: 8085, ContainerPort: 80}},
		Linux:        &cri.LinuxPodSandboxConfig{CgroupParent: cgroup.Containers(filepath.Join(c.Dir(), "n2", "data"))},
	}})
	if err != nil {
		t.Fatal(err)
	}
	id := pod.GetPodSandboxId()
	status, err := runtime.PodSandboxStatus(t.Context(), &cri.PodSandboxStatusRequest{PodSandboxId: id})
	if err != nil {
		t.Fatal(err)
	}
	addr := status.GetStatus().GetNetwork().GetIp()
	c.named(addr, "one", "web")
	c.published("n1", 8080, 1)
	c.published("n2", 8085, 1)
	c.do("n2", `runc --root /run/containerd/runc/k8s.io exec `+id+" wget -qO- http://db", addr)
	if _, err := runtime.RemovePodSandbox(t.Context(), &cri.RemovePodSandboxRequest{PodSandboxId: id}); err != nil {
		t.Fatal(err)
	}
	c.nothingLeft()
}
