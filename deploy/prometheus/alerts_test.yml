# For `promtool test rules`. Each alert must fire for the job bad, and not for the job good.
rule_files: [alerts.yml]
tests:
  - interval: 1m
    input_series:
      - {series: 'swarmnet_raft_has_quorum{job="bad"}', values: 0x30}
      - {series: 'swarmnet_raft_has_quorum{job="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetNoQuorum",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_raft_is_leader{job="bad"}', values: 0x30}
      - {series: 'swarmnet_raft_is_leader{job="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetNoLeader",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_cluster_nodes{role="manager",state="down",job="bad"}', values: 1x30}
      - {series: 'swarmnet_cluster_nodes{role="manager",state="down",job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetManagerDown",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_cluster_nodes{role="worker",state="down",availability="active",job="bad"}', values: 1x30}
      - {series: 'swarmnet_cluster_nodes{role="worker",state="down",availability="active",job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetNodeDown",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'up{job="bad"}', values: 1 0x30}
      - {series: 'up{job="good"}', values: 1x30}
      - {series: 'swarmnet_build_info{job="bad"}', values: 1 stale}
      - {series: 'swarmnet_build_info{job="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetDaemonDown",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_service_tasks_desired{service="web",job="bad"}', values: 3x30}
      - {series: 'swarmnet_service_tasks_desired{service="web",job="good"}', values: 3x30}
      - {series: 'swarmnet_service_tasks{service="web",state="running",job="bad"}', values: 0x30}
      - {series: 'swarmnet_service_tasks{service="web",state="running",job="good"}', values: 3x17 2x2 3x10}
      - {series: 'swarmnet_fault{kind="service",name="web",check="crash",job="bad"}', values: 1x30}
      - {series: 'swarmnet_fault{kind="service",name="web",check="crash",job="good"}', values: _x18 1x2}
      - {series: 'swarmnet_service_tasks_desired{service="done",job="good"}', values: 1x30}
      - {series: 'swarmnet_service_tasks{service="done",state="running",job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="SwarmnetTasksMissing",job="bad"}', value: 1}
          - {labels: '{alertname="SwarmnetFault",job="bad"}', value: 1}
  - interval: 1m
    input_series:
      - {series: 'swarmnet_service_update_paused{service="web",job="bad"}', values: 1x30}
      - {series: 'swarmnet_service_update_paused{service="web",job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetUpdatePaused",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_agent_connected{job="bad"}', values: 0x30}
      - {series: 'swarmnet_agent_connected{job="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetAgentDisconnected",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_reconcile_failures{job="bad"}', values: 1+9x30}
      - {series: 'swarmnet_reconcile_failures{job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetReconcileFailing",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_ports_degraded{job="bad"}', values: 1x30}
      - {series: 'swarmnet_ports_degraded{job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetPortDegraded",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_floating_held{address="front",instance="n1",job="bad"}', values: 0x30}
      - {series: 'swarmnet_floating_held{address="front",instance="n1",job="good"}', values: 0x30}
      - {series: 'swarmnet_floating_held{address="front",instance="n2",job="good"}', values: 1x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetAddressWithoutHolder",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_data_path_unreached_nodes{path="vxlan",job="bad"}', values: 2x30}
      - {series: 'swarmnet_data_path_unreached_nodes{path="vxlan",job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetDataPathBroken",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_drift_repaired_total{job="bad"}', values: 0+2x30}
      - {series: 'swarmnet_drift_repaired_total{job="good"}', values: 0x15 40x15}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetRepeatedDrift",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="0.5",job="bad"}', values: 0+8x30}
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="0.5",job="good"}', values: 0+9x30}
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="1",job="bad"}', values: 0+9x30}
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="1",job="good"}', values: 0+9x30}
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="+Inf",job="bad"}', values: 0+9x30}
      - {series: 'swarmnet_raft_proposal_duration_seconds_bucket{result="ok",le="+Inf",job="good"}', values: 0+9x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetSlowProposals",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_raft_disk_full{job="bad"}', values: 1x30}
      - {series: 'swarmnet_raft_disk_full{job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetDiskFull",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_audit_log_failing{job="bad"}', values: 1x30}
      - {series: 'swarmnet_audit_log_failing{job="good"}', values: 0x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetAuditLogFailing",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_certificate_expiry_timestamp_seconds{job="bad"}', values: 2000x30}
      - {series: 'swarmnet_certificate_expiry_timestamp_seconds{job="good"}', values: 9000x30}
      - {series: 'swarmnet_certificate_start_timestamp_seconds{job="bad"}', values: -9000x30}
      - {series: 'swarmnet_certificate_start_timestamp_seconds{job="good"}', values: -9000x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetCertificateExpiring",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_admin_certificate_expiry_timestamp_seconds{job="bad"}', values: 2000x30}
      - {series: 'swarmnet_admin_certificate_expiry_timestamp_seconds{job="good"}', values: 9000x30}
      - {series: 'swarmnet_admin_certificate_start_timestamp_seconds{job="bad"}', values: -9000x30}
      - {series: 'swarmnet_admin_certificate_start_timestamp_seconds{job="good"}', values: -9000x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetAdminCertificateExpiring",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_service_task_failures_total{job="bad"}', values: 0x15 1x15}
      - {series: 'swarmnet_service_task_failures_total{job="good"}', values: 0 7x14 0x15}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetTaskFailed",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_network_addresses{state="used",job="bad"}', values: 91x30}
      - {series: 'swarmnet_network_addresses{state="used",job="good"}', values: 89x30}
      - {series: 'swarmnet_network_addresses{state="free",job="bad"}', values: 9x30}
      - {series: 'swarmnet_network_addresses{state="free",job="good"}', values: 11x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetNetworkNearlyFull",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_cluster_memory_need_bytes{job="bad"}', values: 80x30}
      - {series: 'swarmnet_cluster_memory_need_bytes{job="good"}', values: 79x30}
      - {series: 'swarmnet_cluster_memory_budget_bytes{job="bad"}', values: 100x30}
      - {series: 'swarmnet_cluster_memory_budget_bytes{job="good"}', values: 100x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetMemoryBudgetNearlyFull",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_cluster_last_backup_timestamp_seconds{job="bad"}', values: -172800x30}
      - {series: 'swarmnet_cluster_last_backup_timestamp_seconds{job="good"}', values: -86400x30}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetBackupOld",job="bad"}', value: 1}]
  - interval: 1m
    input_series:
      - {series: 'swarmnet_raft_leader_changes_total{job="bad"}', values: 0+1x30}
      - {series: 'swarmnet_raft_leader_changes_total{job="good"}', values: 1x15 4x15}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{alertname="SwarmnetLeaderFlapping",job="bad"}', value: 1}]
