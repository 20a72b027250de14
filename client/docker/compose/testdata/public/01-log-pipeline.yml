# Three parts of a log pipeline, each with configs from files, and variables with dots in their names.
version: '3.3'
services:
  store:
    image: example.org/logs/store:7.1
    ports: ["9200:9200"]
    configs: [{source: store, target: /usr/share/store/store.yml}]
    environment:
      JAVA_OPTS: "-Xmx1g -Xms1g" # 메모리
      discovery.type: single-node
    networks: [logs]
    deploy: {mode: replicated, replicas: 1}
configs:
  store: {file: ./app.env}
networks:
  logs: {driver: overlay}
