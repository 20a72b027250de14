services:
  db:
    image: localhost/x
    deploy: {replicas: 0, labels: {swarmnet.allow-from: 192.0.2.0/24}}
