# The deb and the rpm. deploy/release sets version and architecture. The sources are the files of the archive, and the
# scripts of this directory after common.sh.
name: swarmnet
section: net
priority: optional
maintainer: The swarmnet authors
homepage: https://github.com/swarmnet/swarmnet
license: Apache-2.0
description: |-
  Overlay networks, services and published ports for clusters of hosts
  swarmnet connects programs on several Linux hosts: by named networks, by names
  and virtual IPs of services, and by ports published on every host.
recommends: [kmod, containerd]
suggests: [restic]
rpm: {buildhost: swarmnet} # the builder's name would make builds differ
contents:
  - {src: swarmnet, dst: /usr/bin/swarmnet}
  - {dst: /usr/lib/cni, type: dir}
  - {src: /usr/bin/swarmnet, dst: /usr/lib/cni/swarmnet-cni, type: symlink}
  - {dst: /usr/libexec/netavark, type: dir}
  - {src: /usr/bin/swarmnet, dst: /usr/libexec/netavark/swarmnet-netavark, type: symlink}
  - {src: swarmnet.service, dst: /usr/lib/systemd/system/swarmnet.service}
  - {src: swarmnet-shutdown.service, dst: /usr/lib/systemd/system/swarmnet-shutdown.service}
  - {src: swarmnet-backup.service, dst: /usr/lib/systemd/system/swarmnet-backup.service}
  - {src: swarmnet-backup.timer, dst: /usr/lib/systemd/system/swarmnet-backup.timer}
  - {src: swarmnet-restic, dst: /usr/bin/swarmnet-restic}
  - {src: swarmnet-restic-restore, dst: /usr/bin/swarmnet-restic-restore}
  - {src: swarmnet-restic.service, dst: /usr/lib/systemd/system/swarmnet-restic.service}
  - {src: swarmnet-restic.timer, dst: /usr/lib/systemd/system/swarmnet-restic.timer}
  - {dst: /usr/lib/systemd/system/mount.d, type: dir}
  - {src: swarmnet-mounts.conf, dst: /usr/lib/systemd/system/mount.d/swarmnet-mounts.conf}
  - {dst: /etc/swarmnet, type: dir}
  - {src: daemon.yaml, dst: /etc/swarmnet/daemon.yaml, type: "config|noreplace"}
  - {src: man/*, dst: /usr/share/man/man8/}
  - {src: completion/swarmnet.bash, dst: /usr/share/bash-completion/completions/swarmnet}
  - {src: completion/_swarmnet, dst: /usr/share/zsh/vendor-completions/_swarmnet, packager: deb}
  - {src: completion/_swarmnet, dst: /usr/share/zsh/site-functions/_swarmnet, packager: rpm}
  - {src: completion/swarmnet.fish, dst: /usr/share/fish/vendor_completions.d/swarmnet.fish}
  - {dst: /usr/share/swarmnet, type: dir}
  - {src: prometheus/*, dst: /usr/share/swarmnet/}
  - {src: grafana/swarmnet.json, dst: /usr/share/swarmnet/grafana.json}
  - {src: hooks/hetzner.sh, dst: /usr/share/swarmnet/hetzner.sh, file_info: {mode: 0755}}
  - {dst: /usr/share/doc/swarmnet, type: dir}
  - {src: LICENSE, dst: /usr/share/doc/swarmnet/copyright}
scripts: {postinstall: postinst.sh, preremove: prerm.sh, postremove: postrm.sh}
