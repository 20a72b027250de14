# The variant for one accelerator needs a rule for devices that are plugged in later.
#! device_cgroup_rules: not possible
services:
  faces: {image: app, dns: 127.0.0.9, devices: ["/dev/net:/dev/dri"], device_cgroup_rules: ["c 189:* rwm"]}
