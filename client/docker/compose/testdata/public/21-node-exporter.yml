# An exporter on every node, with the node's files, a template and a dollar sign in a pattern.
services:
  exporter:
    image: example/exporter
    environment: ["NODE_ID={{.Node.ID}}"]
    volumes: ["/proc:/host/proc:ro", "/:/rootfs:ro", "/var/run:/host/run"]
    command: ['--ignore=^/(sys|proc)($$|/)']
    deploy: {mode: global}
#> warning: stack.yml:6: services.exporter.volumes[2]: a socket of Docker in /var/run knows nothing of this cluster
