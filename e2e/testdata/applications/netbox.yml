# A proxy without binds shares a volume with services that need a folder of the project.
#$ mkdir settings; echo blue >settings/style
#> runs only on n1
#? get 8007/static/style | grep blue
services:
  main: &main
    image: app
    build: .
    depends_on: [worker]
    volumes: ["./settings:/settings:ro", "static:/static"]
    healthcheck: {test: cp /settings/style /static}
  worker: {<<: *main, depends_on: []}
  proxy: {image: app, ports: ["8007:80"], volumes: ["static:/static:ro"]}
volumes: {static: {driver: local}}
