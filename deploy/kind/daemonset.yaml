# A swarmnet daemon on each node of a Kubernetes cluster. up.sh loads the image and forms the cluster.
apiVersion: v1
kind: Namespace
metadata:
  name: swarmnet
  labels: {pod-security.kubernetes.io/enforce: privileged}
  annotations: {image: "swarmnet:kind"} # for remove.sh, which must work when the DaemonSet is gone
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: swarmnet, namespace: swarmnet}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: swarmnet}
  minReadySeconds: 10 # in an update, a manager is back in its group before the next one stops
  template:
    metadata:
      labels: {app.kubernetes.io/name: swarmnet}
    spec:
      hostNetwork: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 120 # more than the longest grace period of a task
      tolerations: [{operator: Exists}]
      containers:
        - name: daemon
          image: swarmnet:kind
          imagePullPolicy: Never
          args: [daemon, --hostname, $(NODE_NAME), --advertise-addr, $(NODE_IP)]
          env:
            - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: NODE_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
          # Capabilities are not enough: /proc/sys is read-only in other containers.
          securityContext: {privileged: true}
          # The tasks end with the pod, so they are drained and stopped first.
          lifecycle:
            preStop:
              exec: {command: [swarmnet, daemon, shutdown]}
          readinessProbe:
            exec: {command: [swarmnet, cluster, info]}
            timeoutSeconds: 5
          volumeMounts:
            - {name: data, mountPath: /var/lib/swarmnet}
      # /run/swarmnet is no volume: it must end with the container, as the tasks and their namespaces do.
      volumes:
        - {name: data, hostPath: {path: /var/lib/swarmnet, type: DirectoryOrCreate}}
