#!/bin/sh
printf 'Content-Type: text/plain\r\n\r\n%s: %s\n' "$NODE" "$(cat /proc/loadavg)"
