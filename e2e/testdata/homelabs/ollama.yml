# A model server reserves all GPUs, which only n3 has. Its front end also has a name for the host.
#? get 8109/lib/libgpu.so
services:
  models:
    image: app
    dns: 127.0.0.9
    ports: ["8109:80"]
    volumes: ["weights:/weights"]
    deploy: {resources: {reservations: {devices: [{capabilities: [gpu], count: all, driver: nvidia}]}}}
  chat:
    image: app
    dns: 127.0.0.9
    extra_hosts: ["host.docker.internal:host-gateway"]
    volumes: ["talks:/talks"]
    healthcheck: {test: get models, start_period: 5m}
volumes: {weights: , talks: }
