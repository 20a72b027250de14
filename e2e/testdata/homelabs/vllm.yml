# A model server gets its GPUs from the runtime, and shares the host's memory. Its cache is a new folder.
#> is created on n3
#? get 8110/lib/libgpu.so
services:
  models: {image: app, dns: 127.0.0.9, runtime: nvidia, ipc: host, ports: ["8110:80"], volumes: ["./cache:/cache"]}
