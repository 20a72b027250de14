# Removes the rules and the data that a deleted DaemonSet has left on one node.
# remove.sh fills in the node and the image.
apiVersion: batch/v1
kind: Job
metadata: {generateName: cleanup-, namespace: swarmnet}
spec:
  template:
    spec:
      nodeName: NODE
      hostNetwork: true
      automountServiceAccountToken: false
      enableServiceLinks: false
      restartPolicy: Never
      tolerations: [{operator: Exists}]
      containers:
        - name: reset
          image: swarmnet:kind
          imagePullPolicy: Never
          args: [daemon, reset, --force]
          securityContext: {privileged: true}
          volumeMounts:
            - {name: data, mountPath: /var/lib/swarmnet}
      volumes:
        - {name: data, hostPath: {path: /var/lib/swarmnet, type: DirectoryOrCreate}}
