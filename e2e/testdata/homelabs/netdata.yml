# A monitor sees the host's processes, network and Docker socket, without AppArmor.
services:
  monitor:
    image: app
    command: sleep 9999
    pid: host
    network_mode: host
    cap_add: [SYS_PTRACE, SYS_ADMIN]
    security_opt: ["apparmor:unconfined"]
    volumes: ["charts:/charts", "/proc:/host/proc:ro", "/sys:/host/sys:ro", "/var/run/docker.sock:/var/run/docker.sock:ro"]
    healthcheck: {test: grep -q containerd /proc/*/comm}
volumes: {charts: }
