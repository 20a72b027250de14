package metrics

import "strings"

// Metric is an index of Catalog.
type Metric int

const (

	// Metrics of every node.

	BuildInfo Metric = iota
	NodeInfo
	AgentConnected
	ReconcileDuration
	ReconcileFailures
	DriftRepaired
	AuditLogFailing
	PanicsRecovered
	Sandboxes
	ContainerCPU
	ContainerMemory
	ContainerMemoryLimit
	ContainerReceived
	ContainerSent
	PortsDegraded
	FloatingHeld
	FloatingTakeovers
	FloatingConflicts
	GossipMembers
	GossipTablesFollowed
	GossipTablesApplied
	PathMTU
	NodesUnreached
	DNSQueries
	PacketsDropped
	FlowConnections
	FlowOutcomes
	ConntrackEntries
	ConntrackLimit
	ConntrackDropped
	CertificateExpiry
	CertificateStart

	// Metrics of managers.

	RaftIsLeader
	RaftHasQuorum
	RaftLeaderChanges
	RaftAppliedIndex
	RaftProposalDuration
	RaftSyncDuration
	RaftDiskFull
	Plans
	TaskStartDuration

	// Metrics of the leader.

	ClusterNodes
	Fault
	ServiceTasksDesired
	ServiceTasks
	ServiceTaskFailures
	ServiceUpdatePaused
	ServiceBalancing
	AdminCertificateExpiry
	AdminCertificateStart
	NetworkAddresses
	ClusterLastBackup
	ClusterMemoryNeed
	ClusterMemoryBudget

	// Metrics of the process. They are here for the manual: the collectors of client_golang provide them.

	processStart
	processCPU
	processResident
	processFiles
	processMaxFiles
	goGoroutines
	goThreads
	goHeap
	goAllocated
)

// Description describes a metric.
type Description struct {
	Name, Type string
	Labels     string // names, separated by spaces
	Help       string
}

// LabelNames returns the names of the labels.
func (d Description) LabelNames() []string { return strings.Fields(d.Labels) }

// Catalog describes all metrics. Users' alerts rely on the names and labels, so they must not change. No label may name
// a task, an endpoint or a client, because their number has no bound.
var Catalog = [...]Description{
	BuildInfo: {"swarmnet_build_info", "gauge", "version goversion",
		"Always 1. The labels describe the program."},
	NodeInfo: {"swarmnet_node_info", "gauge", "node_id cluster_id hostname role balancer",
		"Always 1. The labels describe the node. Outside a cluster, the ids and the role are empty."},
	AgentConnected: {"swarmnet_agent_connected", "gauge", "",
		"1 if the node has a session with a manager. Absent outside a cluster."},
	ReconcileDuration: {"swarmnet_reconcile_duration_seconds", "histogram", "part",
		"Duration of a pass over the kernel state: networks, ports, firewall or sandboxes."},
	ReconcileFailures: {"swarmnet_reconcile_failures", "gauge", "part",
		"Failed passes since the last successful one."},
	DriftRepaired: {"swarmnet_drift_repaired_total", "counter", "",
		"Kernel objects that the node has repaired after another program changed them."},
	AuditLogFailing: {"swarmnet_audit_log_failing", "gauge", "",
		"1 if the audit log cannot be written."},
	PanicsRecovered: {"swarmnet_panics_recovered_total", "counter", "",
		"Panics in calls and collectors that only read. Each is a bug, whose stack is in the daemon's log."},
	Sandboxes: {"swarmnet_sandboxes", "gauge", "state",
		"Sandboxes on the node, including those of tasks."},
	ContainerCPU: {"swarmnet_container_cpu_seconds_total", "counter", "name service",
		"Processor time used."},
	ContainerMemory: {"swarmnet_container_memory_bytes", "gauge", "name service",
		"Memory, without inactive cached files."},
	ContainerMemoryLimit: {"swarmnet_container_memory_limit_bytes", "gauge", "name service",
		"Memory limit, or 0."},
	ContainerReceived: {"swarmnet_container_received_bytes_total", "counter", "name service",
		"Network traffic in."},
	ContainerSent: {"swarmnet_container_sent_bytes_total", "counter", "name service",
		"Network traffic out."},
	PortsDegraded: {"swarmnet_ports_degraded", "gauge", "",
		"Ports that the node cannot publish because other programs use them."},
	FloatingHeld: {"swarmnet_floating_held", "gauge", "address",
		"1 if the node holds the floating IP."},
	FloatingTakeovers: {"swarmnet_floating_takeovers_total", "counter", "address",
		"Times that the node has taken the floating IP."},
	FloatingConflicts: {"swarmnet_floating_conflicts_total", "counter", "address",
		"Times that another host has answered for the floating IP while the node held it."},
	GossipMembers: {"swarmnet_gossip_members", "gauge", "state",
		"Other nodes, as the gossip sees them: alive, suspect, dead or unknown."},
	GossipTablesFollowed: {"swarmnet_gossip_tables_followed", "gauge", "",
		"1 while the node follows the gossip tables, because no manager brings it changes. Absent outside a cluster."},
	GossipTablesApplied: {"swarmnet_gossip_tables_applied_total", "counter", "",
		"Times that the node has applied newer gossip tables. It does not rise in a healthy cluster."},
	PathMTU: {"swarmnet_path_mtu_bytes", "gauge", "",
		"Largest packet that reaches every other node. Absent until it is measured."},
	NodesUnreached: {"swarmnet_data_path_unreached_nodes", "gauge", "path",
		"Ready nodes whose packets from or to this node are lost: vxlan or wireguard."},
	DNSQueries: {"swarmnet_dns_queries_total", "counter", "result",
		"DNS queries of sandboxes: local, forwarded, refused or malformed. Failed ones also count as forwarded."},
	PacketsDropped: {"swarmnet_network_packets_dropped_total", "counter", "network direction",
		"Packets dropped by a network's bridge and VXLAN device: receive or transmit."},
	FlowConnections: {"swarmnet_flow_connections_total", "counter", "from to verdict",
		"New connections between services: accepted, refused or no-backend. At most 503 series."},
	FlowOutcomes: {"swarmnet_flow_outcomes_total", "counter", "from to outcome",
		"TCP connections of this node's containers: answered, reset or unanswered. Failed lookups of names count as " +
			"unresolved. At most 504 series."},
	ConntrackEntries: {"swarmnet_conntrack_entries", "gauge", "namespace",
		"Connections that the kernel tracks: host or fabric."},
	ConntrackLimit: {"swarmnet_conntrack_entries_limit", "gauge", "",
		"Most connections that each namespace can track. Further ones are dropped."},
	ConntrackDropped: {"swarmnet_conntrack_dropped_packets_total", "counter", "namespace",
		"Packets that conntrack has dropped, usually because its table was full: host or fabric."},
	CertificateExpiry: {"swarmnet_certificate_expiry_timestamp_seconds", "gauge", "which",
		"End of the validity of a certificate: node or root."},
	CertificateStart: {"swarmnet_certificate_start_timestamp_seconds", "gauge", "which",
		"Time at which a certificate was issued."},
	RaftIsLeader: {"swarmnet_raft_is_leader", "gauge", "",
		"1 if this manager is the leader."},
	RaftHasQuorum: {"swarmnet_raft_has_quorum", "gauge", "",
		"1 if this manager runs and knows a leader."},
	RaftLeaderChanges: {"swarmnet_raft_leader_changes_total", "counter", "",
		"Elections of a leader that this manager has seen."},
	RaftAppliedIndex: {"swarmnet_raft_applied_index", "gauge", "",
		"Index of the last applied log entry."},
	RaftProposalDuration: {"swarmnet_raft_proposal_duration_seconds", "histogram", "result",
		"Time from the proposal of a change until this manager has applied it: ok or error."},
	RaftSyncDuration: {"swarmnet_raft_sync_duration_seconds", "histogram", "",
		"Duration of an fsync of the log or of a snapshot."},
	RaftDiskFull: {"swarmnet_raft_disk_full", "gauge", "",
		"1 if the disk has no room for the log."},
	Plans: {"swarmnet_plans_total", "counter", "result",
		"Plans that this manager has proposed as the leader: applied, or refused because another change came first."},
	TaskStartDuration: {"swarmnet_task_start_duration_seconds", "histogram", "",
		"Time from the creation of a task until it runs, without its restart delay. Only the leader counts."},
	ClusterNodes: {"swarmnet_cluster_nodes", "gauge", "role state availability",
		"Nodes of the cluster."},
	Fault: {"swarmnet_fault", "gauge", "kind name check",
		"1 for each object and check with a fault, as swarmnet doctor names it. Absent if there is none."},
	ServiceTasksDesired: {"swarmnet_service_tasks_desired", "gauge", "service",
		"Tasks that should run, without those that have completed."},
	ServiceTasks: {"swarmnet_service_tasks", "gauge", "service state",
		"Tasks, without those that are stopped, replaced or on a node that is down. " +
			"The state running is present even if it is 0."},
	ServiceTaskFailures: {"swarmnet_service_task_failures_total", "counter", "service",
		"Tasks that failed, could not start or were lost with their node, while this manager was the leader."},
	ServiceUpdatePaused: {"swarmnet_service_update_paused", "gauge", "service",
		"1 if an update or a rollback has failed and waits for a user."},
	ServiceBalancing: {"swarmnet_service_balancing_unmet_nodes", "gauge", "service affinity prefer balance",
		"Nodes that do not balance a service as it asks. It is present only for services with a choice of balancing."},
	AdminCertificateExpiry: {"swarmnet_admin_certificate_expiry_timestamp_seconds", "gauge", "name",
		"Expiry time of a holder's admin certificate, excluding revoked, renewed and long-expired ones."},
	AdminCertificateStart: {"swarmnet_admin_certificate_start_timestamp_seconds", "gauge", "name",
		"Time at which that admin certificate was issued."},
	NetworkAddresses: {"swarmnet_network_addresses", "gauge", "network state",
		"Addresses for automatic allocation in the subnets of a network's fuller family: free or used."},
	ClusterLastBackup: {"swarmnet_cluster_last_backup_timestamp_seconds", "gauge", "",
		"Time at which the last backup was completed. Absent if none is recorded."},
	ClusterMemoryNeed: {"swarmnet_cluster_memory_need_bytes", "gauge", "",
		"Memory that the cluster's objects may come to need on each manager."},
	ClusterMemoryBudget: {"swarmnet_cluster_memory_budget_bytes", "gauge", "",
		"Memory budget above which the managers refuse to enlarge the cluster."},
	processStart: {"process_start_time_seconds", "gauge", "",
		"Time at which the daemon started."},
	processCPU: {"process_cpu_seconds_total", "counter", "",
		"Processor time of the daemon."},
	processResident: {"process_resident_memory_bytes", "gauge", "",
		"Resident memory of the daemon."},
	processFiles: {"process_open_fds", "gauge", "",
		"Open file descriptors."},
	processMaxFiles: {"process_max_fds", "gauge", "",
		"Limit of open file descriptors."},
	goGoroutines: {"go_goroutines", "gauge", "",
		"Goroutines."},
	goThreads: {"go_threads", "gauge", "",
		"Threads of the Go runtime."},
	goHeap: {"go_memstats_heap_alloc_bytes", "gauge", "",
		"Memory of heap objects."},
	goAllocated: {"go_memstats_alloc_bytes_total", "counter", "",
		"Memory that was allocated on the heap."},
}
