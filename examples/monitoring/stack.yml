# An agent on every node, and a page with the load of all nodes.
#
#   swarmnet stack deploy -c stack.yml monitoring
#   curl http://NODE:9000/
#
# Change a script or the title, and deploy again: only the service that has it is replaced.
x-small: &small
  image: busybox:1.37
  init: true
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  logging:
    options:
      max-size: 1m
      max-file: "2"

services:
  agent:
    <<: *small
    command: httpd -f -p 9100 -h /www
    environment:
      NODE: "{{.Node.Hostname}}"
    configs:
      - source: load
        target: /www/cgi-bin/load
        mode: 0555
    deploy:
      mode: global

  board:
    <<: *small
    command: sh /collect.sh
    tmpfs: /www:size=1m
    ports:
      - 9000:9000
    configs:
      - source: collect
        target: /collect.sh
      - title
    depends_on: [agent]

configs:
  load:
    file: load.sh
  collect:
    file: collect.sh
  title:
    content: |
      ${TITLE:-Load of the nodes}
