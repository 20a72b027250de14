#!/usr/bin/env bash
# Vagrant runs this on your machine when the last host is up: form.sh NODE=ADDRESS…
set -euo pipefail
cd "$(dirname "$0")"
. ../form.sh

swarmnet_on() { vagrant ssh --no-tty "$1" -c "sudo swarmnet $(printf '%q ' "${@:2}")"; }
form "$@"
