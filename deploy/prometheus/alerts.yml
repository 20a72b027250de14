# Alerts for swarmnet. They expect one job for each cluster. Only the leader reports on the cluster, so those rules drop
# the label instance: an alert then stays the same after an election.
groups:
  - name: swarmnet
    rules:
      - alert: SwarmnetFault
        expr: max by (job, kind, name, check) (swarmnet_fault) == 1
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.kind }} {{ $labels.name }} fails the check {{ $labels.check }}."
          description: "`swarmnet doctor -q` on a manager names the cause and the cure."
      - alert: SwarmnetNoQuorum
        expr: swarmnet_raft_has_quorum == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The manager {{ $labels.instance }} has no quorum."
          description: "Bring a majority of the managers back. `swarmnet cluster info` there shows its own errors."
      - alert: SwarmnetNoLeader
        expr: max by (job) (swarmnet_raft_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "The cluster {{ $labels.job }} has no leader."
          description: "Tasks go on, but none is replaced. Check that all managers run and are scraped."
      - alert: SwarmnetManagerDown
        expr: sum by (job) (swarmnet_cluster_nodes{role="manager",state!="ready"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} managers of {{ $labels.job }} are down."
          description: "`swarmnet node ls` names them. Start them, or demote them."
      - alert: SwarmnetNodeDown
        expr: sum by (job) (swarmnet_cluster_nodes{role="worker",state!="ready",availability!="drain"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workers of {{ $labels.job }} are down."
          description: "`swarmnet node ls` names them. Start, drain or remove them."
      - alert: SwarmnetDaemonDown
        expr: up == 0 and on (job) last_over_time(swarmnet_build_info[1d])
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The daemon {{ $labels.instance }} cannot be scraped."
          description: "See `systemctl status swarmnet` there, and its metrics-addr."
      - alert: SwarmnetTasksMissing
        expr: >-
          max by (job, service) (swarmnet_service_tasks_desired)
          - max by (job, service) (swarmnet_service_tasks{state="running"}) > 0
          and on (job, service) label_replace(swarmnet_fault{kind="service"}, "service", "$1", "name", "(.*)")
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The service {{ $labels.service }} lacks {{ $value }} tasks."
          description: "`swarmnet doctor {{ $labels.service }}` names the cause and the cure."
      - alert: SwarmnetTaskFailed
        expr: sum by (job, service) (increase(swarmnet_service_task_failures_total[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "A task of {{ $labels.service }} has failed."
          description: "`swarmnet service ps --no-trunc {{ $labels.service }}` shows its node and the cause."
      - alert: SwarmnetUpdatePaused
        expr: max by (job, service) (swarmnet_service_update_paused) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The update of {{ $labels.service }} has failed and is paused."
          description: "Update it again, or run `swarmnet service rollback {{ $labels.service }}`."
      - alert: SwarmnetAgentDisconnected
        expr: swarmnet_agent_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ $labels.instance }} reaches no manager."
          description: "Run `swarmnet doctor` there."
      - alert: SwarmnetReconcileFailing
        expr: swarmnet_reconcile_failures > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ $labels.instance }} cannot apply its {{ $labels.part }}."
          description: "`swarmnet diff` there shows the reason."
      - alert: SwarmnetPortDegraded
        expr: swarmnet_ports_degraded > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The node {{ $labels.instance }} cannot publish {{ $value }} ports."
          description: "`swarmnet doctor` there names the program that uses them."
      - alert: SwarmnetAddressWithoutHolder
        expr: max by (job, address) (swarmnet_floating_held) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "No node that is scraped holds the floating IP {{ $labels.address }}."
          description: "`swarmnet address ls` shows the reason."
      - alert: SwarmnetDataPathBroken
        expr: swarmnet_data_path_unreached_nodes > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The node {{ $labels.instance }} does not reach {{ $value }} nodes over {{ $labels.path }}."
          description: "`swarmnet doctor` on a manager names the node at fault."
      - alert: SwarmnetRepeatedDrift
        expr: increase(swarmnet_drift_repaired_total[10m]) > 10 and changes(swarmnet_drift_repaired_total[10m]) > 2
        labels: {severity: warning}
        annotations:
          summary: "Another program keeps changing the network of {{ $labels.instance }}."
          description: "`swarmnet events --since 10m --filter event=drift` there shows the changes."
      - alert: SwarmnetSlowProposals
        expr: histogram_quantile(0.99, rate(swarmnet_raft_proposal_duration_seconds_bucket{result="ok"}[5m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Changes through {{ $labels.instance }} are slow."
          description: "Check the managers' disks (swarmnet_raft_sync_duration_seconds) and the network between them."
      - alert: SwarmnetDiskFull
        expr: swarmnet_raft_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "The disk of the manager {{ $labels.instance }} is full."
          description: "Make room in its data directory. The manager then goes on by itself."
      - alert: SwarmnetAuditLogFailing
        expr: swarmnet_audit_log_failing == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its audit log."
          description: "swarmnet doctor there says why. The records wait in memory, so do not restart the daemon."
      - alert: SwarmnetCertificateExpiring
        expr: >-
          swarmnet_certificate_expiry_timestamp_seconds - time()
          < (swarmnet_certificate_expiry_timestamp_seconds - swarmnet_certificate_start_timestamp_seconds) / 4
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.which }} certificate of {{ $labels.instance }} expires soon."
          description: "A node renews its certificate half-way: see its log. For the root, run cluster ca --rotate."
      - alert: SwarmnetAdminCertificateExpiring
        expr: >-
          max by (job, name) (swarmnet_admin_certificate_expiry_timestamp_seconds - time()
          < (swarmnet_admin_certificate_expiry_timestamp_seconds
          - swarmnet_admin_certificate_start_timestamp_seconds) / 4)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The admin certificate of {{ $labels.name }} expires soon, or has expired."
          description: "Run `swarmnet cluster admin-cert renew {{ $labels.name }}`, or revoke it."
      - alert: SwarmnetNetworkNearlyFull
        expr: >-
          sum by (job, network) (swarmnet_network_addresses{state="used"})
          / sum by (job, network) (swarmnet_network_addresses) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The network {{ $labels.network }} has few free addresses."
          description: "It does not grow by itself, so new tasks will wait. Run swarmnet doctor for the fix."
      - alert: SwarmnetMemoryBudgetNearlyFull
        expr: max by (job) (swarmnet_cluster_memory_need_bytes / swarmnet_cluster_memory_budget_bytes) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The memory budget of {{ $labels.job }} is nearly used up."
          description: "At the limit, new services and replicas are refused. swarmnet doctor names the largest service."
      - alert: SwarmnetBackupOld
        expr: time() - max by (job) (swarmnet_cluster_last_backup_timestamp_seconds) > 2 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.job }} is more than 2 days old."
          description: "See journalctl -u swarmnet-backup on the managers, or run swarmnet cluster backup."
      - alert: SwarmnetLeaderFlapping
        expr: max by (job) (round(increase(swarmnet_raft_leader_changes_total[15m]))) > 3
        labels: {severity: warning}
        annotations:
          summary: "The leader of {{ $labels.job }} changes often."
          description: "Check the managers' load, their disks and the network between them."
