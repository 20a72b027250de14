package inside

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// option is a setting as a flag of `docker run`, and of `docker service create` if that has one.
type option struct{ container, task string }

func both(flag string) option { return option{flag, flag} }

// settings has the alternatives for each setting.
var settings = [][]option{
	{both("--user web"), both("--user 1234"), both("--user 1234:50")},
	{{"--group-add staff", "--group staff"}},
	{both("--read-only")},
	{both("--workdir /new/dir")},
	{both("--env A=b --env HOME=/elsewhere")},
	{both("--hostname pg1"), both("--hostname pg1.example.test")},
	{both("--init")},
	{{container: "--tty"}},
	{both("--cap-add NET_ADMIN"), both("--cap-drop ALL"), {container: "--privileged"}},
	{{container: "--security-opt no-new-privileges"}},
	{{"--memory 64m", "--limit-memory 64m"}},
	{{"--cpus 0.9", "--limit-cpu 0.9"}},
	{{"--pids-limit 100", "--limit-pids 100"}},
	{{container: "--shm-size 8m"}},
	{{"--tmpfs /scratch", "--mount type=tmpfs,target=/scratch"}},
	{both("--mount type=volume,target=/data")},
	{both("--ulimit nofile=1000:2000")},
	{both("--sysctl net.core.somaxconn=999"), both("--sysctl net.ipv6.conf.all.disable_ipv6=1")},
	{{"--add-host db:192.0.2.9", "--host db:192.0.2.9"}},
	{both("--dns-search example.test"), both("--dns-option ndots:2")},
	{{container: "--network own"}, {container: "--network none"}},
}

// run is one start of the probe.
type run struct {
	task  bool
	flags string
}

func (r run) String() string {
	if r.task {
		return "a task with " + r.flags
	}
	return "a container with " + r.flags
}

// runs returns plain runs, then some that have each option at least once, and then the generated ones.
func runs(random *rand.Rand, generated int) []run {
	all := []run{{false, "--network own"}, {false, "--user web"}, {true, "--hostname pg1"}, {true, "--user web"}}
	for i := range 5 {
		inTurn := func(alternatives []option) option { return alternatives[i%3%len(alternatives)] }
		all = append(all, runWith(i >= 3, inTurn))
	}
	for i := range generated {
		all = append(all, runWith(i%3 == 2, func(alternatives []option) option {
			if random.IntN(3) > 0 {
				return option{}
			}
			return alternatives[random.IntN(len(alternatives))]
		}))
	}
	return all
}

// runWith returns a run with the chosen option of each setting.
func runWith(task bool, choose func([]option) option) run {
	var flags []string
	for _, alternatives := range settings {
		o := choose(alternatives)
		flag := o.container
		if task {
			flag = o.task
		}
		flags = append(flags, strings.Fields(flag)...)
	}
	return run{task, strings.Join(flags, " ")}
}

// script starts the probe and prints its output. The names have underscores, like those of a stack. Swarm's tasks need
// no IPVS with dnsrr.
func (r run) script(number int) string {
	common := fmt.Sprintf("--name s_probe%d --dns 192.0.2.254 %s %s sh /probe", number, r.flags, image)
	if !r.task && strings.Contains(r.flags, "--network own") {
		return "docker run --rm " + common + " named"
	}
	if !r.task {
		return "docker run --rm " + common
	}
	return fmt.Sprintf(`name=s_probe%d
		docker service create -d --no-resolve-image --restart-condition none \
			--endpoint-mode dnsrr --network s_net %s named
		until state=$(docker service ps --no-trunc $name | grep -E ' (Complete|Failed|Rejected) '); do sleep 0.2; done
		echo "$state"; docker service logs --raw $name; docker service rm $name`, number, common)
}
