package cli

import (
	"strings"

	"github.com/spf13/cobra"
)

// helpText is the long help of a command. Commands that differ from docker in many ways define it beside their flags
// instead.
type helpText struct{ long, example string }

var helpTexts = map[string]helpText{
	"swarmnet": {long: `Run containers and programs on a cluster of hosts, connected by overlay networks.

Most commands are Docker's. Those for containers also work for host programs: see "swarmnet run --help".
Commands for networks, services, stacks, nodes and the cluster begin with that noun. Docker's nouns
"container" and "swarm" work, too.
To try swarmnet, "swarmnet lab up" starts a whole cluster on this machine.`},

	"network": {long: `Manage networks. Bridge and cni networks belong to this node, overlay networks to its
cluster, and macvlan networks to either.`},

	"cluster": {long: `Create, join and leave a cluster of hosts, and change its settings. The commands are those of docker
swarm.`},
	"cluster ca": {
		long: `Print the cluster's root certificate. With --rotate, replace it with a new one, or with your own root
or intermediate. Tasks and their connections are not interrupted. Offline nodes get the new root when
they return.

After a rotation, the old join tokens and admin certificates are invalid. Make a new backup, too.

Like docker swarm ca. "cluster update" has --cert-expiry, and there is no --external-ca.`,
		example: `  swarmnet cluster ca --pretty
  swarmnet cluster ca --rotate`,
	},
	"cluster init": {
		long: `Create a cluster with this node as its first manager. The node keeps its own containers and networks.

Like docker swarm init. --default-addr-pool may be repeated, and "cluster update" changes the pools
later.

If a majority of the managers is permanently lost, run it with --force-new-cluster on a surviving one.
That node becomes the only manager, and keeps the networks, services, tokens and workers that it knows.
Running tasks and published ports are not interrupted. Former managers that come back become workers.`,
		example: `  swarmnet cluster init --advertise-addr 192.0.2.1
  swarmnet cluster init --force-new-cluster
  swarmnet cluster init --default-addr-pool 10.64.0.0/10 --data-path-port 7777`,
	},
	"cluster backup": {
		long: `Write the state of the cluster into a new file: networks, services, addresses, nodes and all keys. Run
it on any manager while the cluster is running. Anyone who has the file can join the cluster and read
its traffic: encrypt it with a passphrase. With autolock and no passphrase, the unlock key encrypts it.
If FILE is -, the backup goes to standard output.

With --keep, FILE is a directory. The command adds a file named after the cluster and the time, and then
deletes the cluster's oldest backups there. The packages' swarmnet-backup.timer can run it every day.

Docker has no such command.`,
		example: `  swarmnet cluster backup cluster.backup
  swarmnet cluster backup --keep 14 backups
  swarmnet cluster backup --passphrase-file secret sealed.backup`,
	},
	"cluster restore": {
		long: `Create a cluster from a file that "cluster backup" wrote, with this node as its only manager. Use it
if all managers are lost. If one is left, run "cluster init --force-new-cluster" there instead.
Workers that find this node at the address of a former manager follow it, and former managers step
down. The command lists what is left to do. To test a backup without touching its cluster, use
--trial. If FILE is -, the backup is read from standard input.

Docker has no such command.`,
		example: `  swarmnet cluster restore cluster.backup
  swarmnet cluster restore --passphrase-file secret --advertise-addr 192.0.2.1 sealed.backup`,
	},
	"cluster join": {
		long: `Join this node to a cluster. The token decides whether it becomes a worker or a manager. The address
of one manager is enough. The default port is 4747. On a terminal, --token-file - prompts for the token.
If a node has a public address, the cluster needs --encrypt-all, or this daemon --trusted-underlay.

Like docker swarm join, which takes only one address.`,
		example: `  swarmnet cluster join --token-file worker.token 192.0.2.1
  swarmnet cluster join --token-file - 192.0.2.1:4747 <worker.token`,
	},
	"cluster leave": {
		long: `Take this node out of its cluster. The cluster's tasks and networks are removed from the node. Its
own containers and networks stay.

Like docker swarm leave.`,
		example: `  swarmnet cluster leave
  swarmnet cluster leave --force`,
	},
	"cluster info": {
		long: `Show the cluster that this node belongs to, and its role there. On a node outside any cluster, State
is inactive. If the cluster's feature level is below the highest one of this version, the leader names
the managers that hold it back.

Like the Swarm section of docker info. It needs the daemon's socket: with --host HOST:PORT, use
"swarmnet node ls".`,
		example: `  swarmnet cluster info
  swarmnet cluster info --format '{{.State}} {{.Role}}'`,
	},
	"cluster join-token": {
		long: `Show the command that joins a worker or a manager. With --rotate, replace the token first: the old
one becomes invalid.

With --expires or --uses, create an additional token that expires by itself. It is shown only once, and
--rotate does not affect it.

Like docker swarm join-token, whose tokens do not expire.`,
		example: `  swarmnet cluster join-token worker
  swarmnet cluster join-token -q --expires 1h --uses 3 worker
  swarmnet cluster join-token -q --rotate manager`,
	},
	"cluster update": {
		long: `Change settings of the cluster. Settings that you omit are unchanged. New address pools apply to
subnets that are allocated from now on.

Like docker swarm update.`,
		example: `  swarmnet cluster update --cert-expiry 48h
  swarmnet cluster update --default-addr-pool 10.128.0.0/12`,
	},
	"cluster admin-cert": {
		long: `Write an admin certificate, its key and the cluster's root certificate into a new directory. With
this directory as --cert-path, and --host HOST:PORT, swarmnet administers the cluster from another
machine.

The roles:
  - read-only lists and inspects. It sees no logs, arguments or values of environment variables.
  - operator also changes services and networks. A service can run any program as root on any node.
  - admin also manages nodes, the cluster's settings, tokens, keys, backups and certificates.

With --stack, the holder is read-only, but has full control of those stacks: of all that is named
STACK_…. It can do nothing to another stack or to a host. Each refusal names the --allow that it lacks.

Docker has no such command.`,
		example: `  swarmnet cluster admin-cert --name alice --role operator --expiry 720h -o alice
  swarmnet cluster admin-cert --name ci --stack shop -o ci
  swarmnet cluster admin-cert --name previews --stack 'pr[0-9]*' --allow network=proxy -o previews
  swarmnet cluster admin-cert -o ~/.swarmnet
  swarmnet --host 192.0.2.1:4747 --cert-path ~/.swarmnet node ls`,
	},

	"node": {long: `Manage the nodes of the cluster. NODE is an ID, an ID prefix, a hostname, or "self" for
this node. "self" does not work with --host HOST:PORT.`},
	"node ls": {
		long: `List the nodes. * marks this node.

Like docker node ls. The name filter matches a prefix.`,
		example: `  swarmnet node ls --filter role=manager
  swarmnet node ls --format '{{.Hostname}} {{.Status}}'`,
	},
	"node inspect": {
		long: `Show details of nodes, as a JSON array.

Like docker node inspect, with swarmnet's own fields in addition to Docker's.`,
		example: `  swarmnet node inspect --pretty self
  swarmnet node inspect --format '{{.Status.State}}' n1`,
	},
	"node ps": {
		long: `List the tasks of nodes, including those that have exited.

Like docker node ps.`,
		example: `  swarmnet node ps
  swarmnet node ps n1 n2 --filter desired-state=running`,
	},
	"node update": {
		long: `Change settings of a node. Settings that you omit are unchanged. A paused node gets no new
tasks. A drain moves the tasks to other nodes, with the order and parallelism of each service's updates.
Tasks that cannot move, such as a database, stop last. A member of a replicated database keeps running
while other members have failed.

Like docker node update. Docker has no --node-name, --wait or --dry-run.`,
		example: `  swarmnet node update --availability drain --dry-run n2
  swarmnet node update --availability drain n2
  swarmnet node update --label-add zone=a n1`,
	},
	"node promote": {
		long: `Promote nodes to managers, one at a time, because each one changes the quorum.

Like docker node promote.`,
		example: `  swarmnet node promote n2 n3`,
	},
	"node demote": {
		long: `Demote managers to workers, one at a time, because each one changes the quorum. You cannot demote the
last manager, or one that the others need for their quorum. The command returns when the quorum no
longer counts the node, so you can then stop its daemon.

Like docker node demote.`,
		example: `  swarmnet node demote n3`,
	},
	"node rm": {
		long: `Remove nodes that are down from the cluster. Their certificates are no longer accepted.

Like docker node rm.`,
		example: `  swarmnet node rm n3
  swarmnet node rm --force n3`,
	},

	"service": {long: `Manage services. The cluster keeps the tasks of a service running. Clients discover the
service by its DNS name, and connections are load-balanced across its tasks.`},
	"service create": {
		long: `Create a service, and wait until its tasks run. They are containers of IMAGE. With
"-- PROGRAM [ARG…]" in its place, they run a program that must exist on the nodes.

While it waits, the command shows how many tasks run, and the errors of the others. On a terminal it
waits until all run. Ctrl-C only stops waiting: the service converges in the background. If the
output is not a terminal, each error is printed once. If tasks keep failing for longer than
--update-monitor (at least 30s), the command then exits with status 1, and the service stays.

Then the new tasks must keep running for the --verify period. If they fail to do so three times, or
once without being restarted, the command exits with status 1.

An external service (--mode external) has no tasks of its own and takes no COMMAND. Instead,
containers join it:
  - Any node can run one, with "run --network NET --label swarmnet.service=NAME". NET must be
    attachable. A container that already exists joins at its next start.
  - While the container runs, the name, virtual IP and published ports of the service route to it.
    Its default route is the one of the service's network. "service ps" lists it.
  - "stop", "restart" and "rm" first remove it from the load balancers of every node.
  - If the service is removed, the container keeps running.

Like docker service create, with these differences:
  - Docker has no host programs and no external services.
  - --health-tcp and --health-http check a task's health by connecting to it.
  - --host after "service create" adds to the hosts file. To choose the daemon, put --host before
    "service".`,
		example: `  swarmnet service create --name site --publish 80:80 nginx:alpine
  swarmnet service create --name web --replicas 3 --network app --publish 8080:80 -- swarmnet whoami
  swarmnet service create --name admin --publish published=8181,target=80,ip=127.0.0.1 -- swarmnet whoami
  swarmnet service create --name agent --mode global --constraint node.labels.zone==a -- /opt/agent
  swarmnet service create --name db --mode external --network app
  swarmnet run -d --network app --label swarmnet.service=db -- postgres -D /srv/db`,
	},
	"service ls": {
		long: `List services, with the number of their running tasks.

Like docker service ls, but IMAGE is the last column. For an external service, REPLICAS is the
number of running containers that have joined it.`,
		example: `  swarmnet service ls --filter mode=global
  swarmnet service ls --format '{{.Name}} {{.Replicas}}'`,
	},
	"service inspect": {
		long: `Show details of services, as a JSON array. --pretty prints a summary instead, without the previous
spec and without settings that are empty, 0 or false.

Like docker service inspect, with swarmnet's own fields in addition to Docker's.`,
		example: `  swarmnet service inspect --pretty web
  swarmnet service inspect --format '{{.Ports}}' web`,
	},
	"service ps": {
		long: `List the tasks of services. Below the newest task of each slot are the earlier ones.

Like docker service ps. PORTS shows ports in host mode. ERROR also says why a task has not reached
its desired state. In --format, .Backend says whether a proxy should send the task traffic.`,
		example: `  swarmnet service ps web
  swarmnet service ps web --filter desired-state=running --no-trunc`,
	},
	"service scale": {
		long: `Set the number of tasks of replicated services, and wait until they run. All arguments are checked
before the first service is changed.

Like docker service scale.`,
		example: `  swarmnet service scale web=5 api=2`,
	},
	"service update": {
		long: `Update a service, and wait for the rolling update to finish. Settings that you omit are unchanged.

Like docker service update, with these differences:
  - A new command goes after --.
  - --dns, --dns-search and --dns-option replace the whole list.
  - --allow-from replaces the network policy, the list of clients that the tasks accept.
    --allow-from-add and --allow-from-rm edit it, and --allow-all removes it. No task is replaced for
    that.
  - --allow-to, --allow-to-add and --allow-to-rm do the same for destinations outside the service's
    networks. "--allow-to any" removes that list.
  - An empty --health-cmd removes the health check, like Docker's --no-healthcheck.
  - --publish-take moves a port here from the service that has it, and waits for all nodes. Open
    connections stay with the old tasks. It needs a running task, and no other change beside it.
  - The flags that remove are applied before those that add.
  - --constraint-rm, --host-rm, --network-rm and --publish-rm fail if the service has no such entry.`,
		example: `  swarmnet service update --image nginx:stable-alpine site
  swarmnet service update --env-add LEVEL=debug web
  swarmnet service update --update-order start-first --force web
  swarmnet service update --host-add db:192.0.2.7 --host-rm db:192.0.2.6 web
  swarmnet service update --allow-from proxy --allow-from 10.1.0.0/16 web
  swarmnet service update --publish-take 8080:80 web
  swarmnet service update web -- /opt/web-2`,
	},
	"service rollback": {
		long: `Roll a service back to the last version that worked, including networks and ports, and wait until its
tasks have been updated. Its replicas and its network policy are unchanged. If there is no such
version, undo the last change. Only one earlier spec is kept, so a second rollback is refused.

Like docker service rollback, which always undoes only the last change.`,
		example: `  swarmnet service rollback web`,
	},
	"service rm": {
		long: `Remove services with their tasks, names, virtual IPs and ports.

Like docker service rm.`,
		example: `  swarmnet service rm web api`,
	},
	"service logs": {
		long: `Show the logs of a service's tasks on all nodes, or of one task, ordered by time. This includes the
exited tasks that "service ps" lists, within each node's --task-log-budget. Each line begins
with TASK@NODE. If a node is unreachable, its output is missing and a line on standard error says
so.

Like docker service logs.`,
		example: `  swarmnet service logs -f --tail 20 web
  swarmnet service logs --since 70m --until 1h --timestamps web
  swarmnet service logs --raw web.1`,
	},

	"port": {example: `  swarmnet port db
  swarmnet port db 5432/tcp`},
	"inspect": {example: `  swarmnet inspect db
  swarmnet inspect --format '{{.State.Running}} {{.NetworkSettings.Networks.mynet.IPAddress}}' db
  swarmnet inspect --type network mynet`},
	"network create": {example: `  swarmnet network create mynet
  swarmnet network create -d overlay --attachable app
  swarmnet network create -d overlay --encrypted payments
  swarmnet network create -d overlay --multicast discovery
  swarmnet network create --subnet 10.20.0.0/24 --ip-range 10.20.0.128/25 back`},
	"network inspect": {example: `  swarmnet network inspect --pretty -v app
  swarmnet network inspect --format '{{range .Holders}}{{.Address}} {{.Name}}{{"\n"}}{{end}}' mynet`},
	"network rm":    {example: `  swarmnet network rm mynet`},
	"network prune": {example: `  swarmnet network prune --force --filter label=test`},
	"network connect": {example: `  swarmnet network connect --alias cache app db
  swarmnet network connect --ip 10.20.0.9 back db`},
	"network disconnect": {example: `  swarmnet network disconnect app db`},

	"events": {
		long: `Print a line for each change on this node and in its cluster, until interrupted or until the time of
--until. The word after the time is the scope: node or cluster. If a user made the change, the line
ends with the old and new values of the settings, and with the user's address or account.

--since and --until take a time (2006-01-02T15:04:05Z), seconds since 1970, or a duration before now
(10m). Past events are shown as far as they are still kept.

--since also takes a revision of the cluster, a number below 1000000000. The cluster's events then
continue exactly where an earlier stream ended. A revision that is no longer kept, or does not exist
yet, is refused.

Like docker events, but with swarmnet's own types. A worker shows only its own events.`,
		example: `  swarmnet events --filter type=service --filter action=update
  swarmnet events --since 10m --until 0s --format json`,
	},
	"version": {
		long: `Show the versions of this program and of the daemon, and the features of the daemon's kernel.

Like docker version.`,
		example: `  swarmnet version
  swarmnet version --format '{{.Client.Version}}'`,
	},
	"daemon": {
		long: `Run the daemon of this host, in the foreground. It manages the host's own containers and networks
and, if the host is a member of a cluster, also the cluster's. SIGTERM stops it. Containers keep
running without it.

The YAML file of --config can set every other flag by its name.`,
		example: `  swarmnet daemon --advertise-addr 192.0.2.1
  swarmnet daemon --config /etc/swarmnet.yaml`,
	},
	"doctor": {example: `  swarmnet doctor
  swarmnet doctor web
  swarmnet doctor -q --format json`},
	"diff": {
		long: `Compare the kernel's network configuration on a node with swarmnet's desired state, and change
nothing. Each line is an object in the syntax of ip, bridge or nft: "+" if it is missing or
different, "-" if it should not exist. If there is no difference, nothing is printed. Without NODE,
this node is compared, inside or outside a cluster. Another NODE is compared through a manager.

If another program changes swarmnet's objects, the daemon repairs them within seconds. So a
difference that persists is one that the daemon cannot repair, and its log has the reason. "swarmnet
events --filter event=drift" shows past repairs. Changes that are just being applied show as
differences for a moment, too.

It trusts no cache, and computes the desired state and the DNS names again. A line under "desired
state" is a bug of swarmnet, which the daemon repairs within a minute.

The exit status is that of diff(1): 0 without differences, 1 with differences, 2 after an error.
Docker has no such command.`,
		example: `  swarmnet diff
  swarmnet diff n2 --format json
  swarmnet diff --watch`,
	},
	"trace": {example: `  swarmnet trace db web:80
  swarmnet trace db :8080 --format json
  swarmnet trace 203.0.113.7 :8080/tcp`},
	"whoami": {example: `  swarmnet service create --name web --publish 8080:80 -- swarmnet whoami`},

	"lab": {long: `Run a cluster on one machine. Each node is a network namespace with a real daemon, and a switch
connects them. The additional host "outside" is not a member. The host's own network is not changed.
Runs as root, or as an ordinary user in a user namespace.`},
	"lab up": {
		long: `Start a lab, and return when its cluster has formed. Flags of "cluster init" go after --.

With --nat, nodes are like machines in different clouds. Node n2 has the address 172.31.0.2, and a
gateway of its own translates that to 192.0.2.2 and back.

Each --home adds outbound-only workers on a LAN of their own, 192.168.1.0/24, behind a router. The
homes are named home1, home2 and so on.`,
		example: `  swarmnet lab up
  swarmnet lab up --nat
  swarmnet lab up --managers 1 --workers 2 -- --default-addr-pool 10.64.0.0/10`,
	},
	"lab down": {
		long:    `Stop a lab and remove everything that belongs to it, even if it has crashed.`,
		example: `  swarmnet lab down`,
	},
	"lab ls":     {long: `List the labs of this user.`, example: `  swarmnet lab ls`},
	"lab status": {long: `Show the power, underlay link and daemon of each node of a lab.`, example: `  swarmnet lab status`},
	"lab exec": {
		long: `Run a command in the host namespace of a node, with SWARMNET_HOST set to the node's daemon. The exit
status is that of the command.`,
		example: `  swarmnet lab exec n1 -- swarmnet node ls
  swarmnet lab exec outside -- swarmnet probe get http://192.0.2.1:8080`,
	},
	"lab add": {long: `Boot one more node and join it to the cluster.`, example: `  swarmnet lab add --manager`},
	"lab demo": {
		long: `Start three managers and a service with a published port, and kill a node while requests are sent.
Each command is shown with its real output.`,
		example: `  swarmnet lab demo`,
	},
	"lab kill": {
		long: `Power a node off without a shutdown. Its daemon and workloads die immediately, and /run is lost. No
packet leaves the node, so its connections hang at the other end.

In a lab that was started with --disks, the node also loses the data that it has not synced, as in a
real power cut. Otherwise it keeps everything that it has written.`,
		example: `  swarmnet lab kill n2`,
	},
	"lab stop":  {long: `Stop only the daemon of a node. Its workloads keep running.`, example: `  swarmnet lab stop n2`},
	"lab start": {long: `Boot a node that is off, or start its daemon.`, example: `  swarmnet lab start n2`},
	"lab narrow": {
		long: `Drop all packets larger than BYTES on a node's underlay link, in both directions and without an
ICMP error. 1500 restores the link, and so does a reboot of the node.`,
		example: `  swarmnet lab narrow n2 1300`,
	},
	"lab slow": {
		long: `Delay all packets on the link of a node or home, by half of the round trip in each direction. With
--upload, packets also wait in a queue, as in a DSL router. A round trip of 0 alone restores the link.`,
		example: `  swarmnet lab slow n2 900ms
  swarmnet lab slow n2 30ms --upload 2mbit`,
	},
	"lab renumber": {
		long:    `Give the router of a home another public address. It forgets all connections.`,
		example: `  swarmnet lab up --home n4 && swarmnet lab renumber home1`,
	},
}

// finish adds the texts of helpTexts and default completions to the commands that do not define their own.
func (a *app) finish(root *cobra.Command) {
	var walk func(cmd *cobra.Command)
	walk = func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), root.Name()+" ")
		path = strings.TrimPrefix(strings.TrimPrefix(path, "container "), "system ") // the same commands have no noun, too
		if path == "info" {
			path = "cluster info"
		}
		text := helpTexts[path]
		if cmd.Long == "" {
			cmd.Long = text.long
		}
		if cmd.Example == "" {
			cmd.Example = text.example
		}
		a.completeFlags(cmd)
		a.acceptOld(cmd)
		if cmd.ValidArgsFunction == nil && cmd.ValidArgs == nil && !cmd.HasSubCommands() {
			cmd.ValidArgsFunction = cobra.NoFileCompletions
		}
		for _, sub := range cmd.Commands() {
			walk(sub)
		}
	}
	walk(root)
}
