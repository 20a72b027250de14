package e2e

import (
	"strings"
	"testing"
)

func TestContainersByTheDockerCLI(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker", "curl")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1)}}
	d.says("docker inspect nosuch", "[] Error: No such object: nosuch") // without containerd
	d.startContainerd("n1")
	d.says("docker load -i "+whoamiArchive(t)+"; docker load <"+imageArchive(t, appImage, appOf(t, "one")),
		"Loaded image: "+whoamiImage+" Loaded image: "+appImage)
	for _, part := range []struct {
		name string
		test func(dockerNode)
	}{
		{"run", dockerNode.runs}, {"life", dockerNode.life}, {"terminals", dockerNode.terminals},
		{"read-only", dockerNode.readOnly}, {"images and volumes", dockerNode.imagesAndVolumes},
	} {
		t.Run(part.name, func(t *testing.T) { part.test(dockerNode{page{cluster{d.Lab, t}}}) })
	}
	d.awaitContainers("n1", 0)
}

func (d dockerNode) runs() {
	d.says("docker run --rm $APP", "entry cmd")
	d.says(`docker run --rm $I sh -c 'echo out; echo err >&2; exit 7' 2>&1 >/dev/null; echo $?`, "err 7")
	// This is more than a log keeps.
	d.says("docker run --rm $I cat /bin/busybox /bin/busybox | cmp - <(cat /bin/busybox /bin/busybox)", "")
	d.says("docker run --rm -i $I cat </bin/busybox | cmp - /bin/busybox", "")
	d.says("for c in nosuch /etc/passwd; do docker run --rm $I $c 2>/dev/null; echo $?; done", "127 126")
	d.tells("docker run --rm --pull never localhost/nosuch", "No such image: localhost/nosuch")
	d.tells("docker run --rm --uts host $I", "HostConfig.UTSMode: swarmnet has no UTSMode")
	d.tells("docker rm $(docker create --cpu-shares 7 $I)", "WARNING: HostConfig.CPUShares")
	d.says("docker ps -aq", "")
	d.says(`docker create --name twice $I sh -c 'echo >>/f; wc -l </f; exit 3' >/dev/null
		docker start -a twice; docker start -a twice; echo $?; docker rm twice`, "1 2 3 twice")
}

func (d dockerNode) life() {
	d.says(`docker run -d --init --name c -l a=b -p 8000:80 -m 64m $I sh -c 'echo up; exec sleep 1d' >/dev/null
		docker ps -f label=a=b -f publish=7999-8001 --format '{{.Names}} {{.State}} {{.Ports}} {{.Networks}}'
		docker ps -q -f label=a=b -f label=c`, "c running 0.0.0.0:8000->80/tcp bridge")
	d.tells("docker create --name c $I; docker rm c", `The container name "/c" is already in use`, "is running")
	d.tells("docker run --rm -d -p 8000:80 $I", "8000") // the client waits for the removal
	d.awaitOutput("n1", dockerAPI+"docker logs -t c; docker logs --tail 0 c", `^\S{29}Z up$`)
	d.tells("docker top c; docker stats --no-stream c", "sleep 1d", "iB / 64MiB")
	d.says(`docker exec -u web -e A=b -w /tmp c sh -c 'id -u; echo $A $PWD; exit 7'; echo $?
		docker exec c nosuch 2>/dev/null; echo $?
		docker exec -i c cat </bin/busybox | cmp - /bin/busybox
		docker exec -d c touch /tmp/detached`, "1000 b /tmp 7 127")
	d.awaitOutput("n1", dockerAPI+"docker exec c ls /tmp", "detached")
	d.says(`docker network create --subnet 10.9.0.0/24 two >/dev/null; docker network connect --ip 10.9.0.9 two c
		docker inspect -f '{{.NetworkSettings.Networks.two.IPAddress}} {{.NetworkSettings.IPPrefixLen}}' c
		docker network disconnect two c; docker network rm two`, "10.9.0.9 16 two")
	// An id may begin with c, but never with old.
	d.says("docker rename c old; docker rename old d; docker restart d; docker kill d; docker wait d", "d d 137")
	d.tells("docker kill d; docker exec old true; docker pause d",
		"not running", "No such container: old", "does not run")
	d.says("docker ps -a -f exited=137 --format '{{.Names}}'; docker start d; docker stop d", "d d d")
	// Debian's CLI has no flag for the signal.
	d.says(`docker start d
		curl -s -XPOST --unix-socket /run/swarmnet/docker.sock 'http://d/containers/d/stop?signal=KILL'
		docker ps -a -f exited=137 --format '{{.Names}}'`, "d d")
	d.says("docker container prune -f --filter label=other; docker ps -aq | wc -l", "Total reclaimed space: 0B 1")
	d.tells("docker network ls -f dangling=maybe; docker network ls -f type=x; docker image prune -f --filter until=",
		"filter 'dangling=maybe'", "filter 'type=x'", "filter 'until='")
	d.tells("docker container prune -f", "Deleted Containers")
}

func (d dockerNode) terminals() {
	d.tells("docker run -dit --name term $I sh")
	env := "env " + strings.Trim(strings.TrimPrefix(dockerAPI, "export"), "; ") + " docker "
	for _, line := range []string{"run --rm -it " + whoamiImage + " sh", "exec -it term sh", "attach term"} {
		d.typesOnTerminal(env+line, true) // the CLI handles SIGWINCH only after the answer to its first resize
	}
	d.says("docker rm -f term", "term")
}

func (d dockerNode) readOnly() {
	d.tells(`docker volume create -o type=cifs -o device=//192.0.2.254/x -o o=password=sesame share
		docker run -d --name c -e P=sesame --entrypoint sh $APP -c 'echo $P; exec sh -c "sleep 1d; : $P"'`)
	const reads = "docker inspect c $APP share; docker ps --no-trunc; docker top c; docker logs c; docker images"
	const ro = "export DOCKER_HOST=unix:///run/swarmnet/docker-ro.sock; "
	d.tells(reads, "P=sesame", "password=sesame", "A=image")
	out := d.tells(ro+reads, `"P=`, `"A=`, "//192.0.2.254/x", "PPID", "role read-only")
	if strings.Contains(out, "sesame") || strings.Contains(out, "=image") {
		d.t.Errorf("the read-only socket shows a secret: %s", out)
	}
	const state = "docker inspect c; docker ps -aq; docker images -q; docker volume ls -q"
	before := d.tells(state)
	for _, line := range []string{
		"update -m 64m c",
		"create $I", "start c", "stop c", "restart c", "kill c", "rename c d", "rm -f c", "exec c true",
		"network disconnect bridge c", "network connect none c", "pull $I", "rmi $I", "image prune -af",
		"load </bin/busybox", "volume create v", "volume rm share",
	} {
		d.tells(ro+"docker "+line, "role read-only")
	}
	d.tells(`curl -s -XPOST --unix-socket /run/swarmnet/docker-ro.sock http://d/containers/c/attach?stream=1`,
		"role read-only")
	if after := d.tells(state); after != before {
		d.t.Errorf("refused requests have changed the node from %s to %s", before, after)
	}
	d.says("docker rm -f c; docker volume rm share", "c share")
}

func (d dockerNode) imagesAndVolumes() {
	d.says("docker images --format '{{.Repository}}:{{.Tag}}' 'localhost/a*'", appImage)
	d.says("docker image inspect -f '{{.Config.User}} {{.Config.Entrypoint}} {{.Os}}' $APP", "web [echo entry] linux")
	d.says("docker run --name c -v kept:/data $(docker images -q $APP) given", "entry given")
	d.tells("docker rmi $APP; docker volume rm kept", "is used by container", "kept is used by c")
	d.says("docker volume create >/dev/null; docker volume prune -f >/dev/null; docker volume ls -q", "kept")
	d.tells("docker rm c; docker rmi $APP; docker volume rm kept kept", "Untagged: "+appImage, "Deleted: sha256:",
		"o such volume")
	d.tells("docker image prune -af", "untagged: "+whoamiImage)
}

func TestContainersOfARegistryByTheDockerCLI(t *testing.T) {
	longContainers(t)
	needContainers(t, "docker", "docker-registry", "openssl")
	t.Parallel()
	d := dockerNode{page{hosts(t, 1, "--insecure-registry", plainRegistry)}}
	d.startContainerd("n1")
	d.startRegistries()
	d.pushApp("one")
	const image, login = plainRegistry + "/app:1", " | docker login -u ann --password-stdin " + plainRegistry
	d.tells("docker pull "+image, "pull access denied")
	d.tells("echo wrong"+login, "check the user and the password")
	d.tells("echo "+registryPassword+login, "Login Succeeded")
	d.tells("docker pull "+plainRegistry+"/app:nosuch", "manifest unknown")
	d.tells("docker run --rm "+image+"; docker pull "+image, "Downloaded newer image", "entry cmd", "is up to date")
	d.types("n1", "cluster init")
	d.awaitContainerd("n1")
	d.tells("docker service create -q --update-monitor 1ms --with-registry-auth --name web --entrypoint sleep " +
		image + " 1d")
	d.tells("docker inspect -f '{{.Spec.TaskTemplate.ContainerSpec.Image}}' web", image+"@sha256:")
	d.says(`docker ps -f label=com.docker.swarm.service.id=$(docker inspect -f '{{.ID}}' web) \
		-f label=com.docker.swarm.node.id=$(docker node ls -q) --format '{{.Label "com.docker.swarm.service.name"}}'`,
		"web")
	d.tells("docker rm -f $(docker ps -q)", "is a task of service web")
}

const dockerPyContainers = `
import docker, sys
image, c = sys.argv[1], docker.from_env(version="auto")
def fails(kind, call):
    try: call()
    except kind: return
    raise AssertionError("no " + kind.__name__)
assert c.containers.run(image, "echo hello", remove=True) == b"hello\n"
fails(docker.errors.ContainerError, lambda: c.containers.run(image, "false", remove=True))
fails(docker.errors.ImageNotFound, lambda: c.containers.create("localhost/nosuch"))
fails(docker.errors.NotFound, lambda: c.containers.get("nosuch"))
volume, net = c.volumes.create("v", labels={"a": "b"}), c.networks.create("n")
box = c.containers.run(image, ["sh", "-c", "echo up; exec sleep 1d"], detach=True, init=True, name="box",
    environment={"A": "b"}, labels={"k": "v"}, ports={"80/tcp": 8000, "81/udp": None}, mem_limit="64m",
    volumes={"v": {"bind": "/v", "mode": "rw"}}, dns=["192.0.2.254"], restart_policy={"Name": "on-failure"})
assert next(box.logs(stream=True, follow=True)) == b"up\n"
for _ in range(20): # docker-py loses output that comes together with the headers
    assert box.exec_run("echo a").output == b"a\n"
    assert next(box.attach(logs=True, stream=True)) == b"up\n"
net.connect(box, aliases=["other"])
box.reload()
assert box.status == "running" and box.ports["80/tcp"][0]["HostPort"] == "8000" and box.ports["81/udp"], box.attrs
assert box.attrs["NetworkSettings"]["Networks"]["n"]["Aliases"] == ["other"], box.attrs
assert box.image.tags == [image] and c.containers.list(filters={"label": "k=v"}) == [box]
result = box.exec_run(["sh", "-c", "echo $A; echo err >&2; exit 3"], demux=True)
assert result == (3, (b"b\n", b"err\n")), result
assert box.stats(stream=False)["memory_stats"]["limit"] == 64 << 20
assert "sleep 1d" in [p[-1] for p in box.top()["Processes"]]
net.disconnect(box)
box.stop(timeout=30)
assert box.wait()["StatusCode"] == 143
assert c.containers.prune()["ContainersDeleted"] == [box.id]
assert c.volumes.list(filters={"label": "a"}) == [volume]
volume.remove()
c.images.remove(image)
assert c.images.list() == []
`

func TestContainersByDockerPy(t *testing.T) {
	slowContainers(t)
	needContainers(t, "/usr/bin/python3")
	t.Parallel()
	c := hosts(t, 1)
	c.withWhoami("n1")
	c.bash("n1", dockerAPI+"timeout 300 /usr/bin/python3 - "+whoamiImage+" <<'END'"+dockerPyContainers+"END")
}
