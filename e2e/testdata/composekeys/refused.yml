# No container of these services can be created. A service that can belongs in compose.yml.
name: refused
x-all: &all {image: localhost/bare, dns: 192.0.2.254}
services:
  cgroup_parent: {<<: *all, cgroup_parent: other}
  cpuset: {<<: *all, cpuset: "0"}
  driver_opts: {<<: *all, networks: {default: {driver_opts: {a: b}}}}
  interface_name: {<<: *all, networks: {default: {interface_name: lan}}}
  link_local_ips: {<<: *all, networks: {default: {link_local_ips: ["fe80::9"]}}}
  storage_opt: {<<: *all, storage_opt: {size: 1G}}
  uts: {<<: *all, uts: host}
  volumes_image: {<<: *all, volumes: [{type: image, source: localhost/bare, target: /m/image, image: {subpath: bin}}]}
  volumes_recursive: {<<: *all, volumes: [{type: bind, source: ., target: /m/bind, bind: {recursive: disabled}}]}
