# The old form of an external network, directories of the nodes, and quotes within values.
services:
  member:
    image: example/cluster-db
    networks: [dbnet]
    environment:
      - ROOT_PASSWORD="with quotes"
    volumes: [/srv/db/:/var/lib/db/]
    deploy:
      replicas: 3
      placement:
        constraints:
 #      - node.labels.kind == first
        - node.role == worker
networks:
  dbnet:
    external:
      name: proxy
