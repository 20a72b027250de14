#!/bin/sh
# Asks all agents every two seconds. The name tasks.agent has the address of each.
httpd -p 9000 -h /www
while :; do
  cat /title >/www/next
  for agent in $(nslookup -type=a tasks.agent. | sed -n 's/^Address: \([0-9.]*\)$/\1/p'); do
    wget -qO- "http://$agent:9100/cgi-bin/load" >>/www/next
  done
  mv /www/next /www/index.html
  sleep 2
done
