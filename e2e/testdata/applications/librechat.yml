# The application reads .env by itself. The variables for the user may be empty, and a folder has a version.
#$ echo 'TOKEN=a${b' >.env
#? test -d search_v2.1
services:
  api:
    image: app
    container_name: Chat
    user: ${UID:-}:${GID:-}
    extra_hosts: ["host.docker.internal:host-gateway"]
    volumes: ["./.env:/app/.env"]
    healthcheck: {test: grep TOKEN /app/.env && grep host.docker.internal /etc/hosts}
  search: {image: app, volumes: ["./search_v2.1:/index"]}
