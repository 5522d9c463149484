#!/bin/sh
# Keeps DIR at the current release of /app, and makes the application on PORT read it again.
#
#     reload.sh DIR PORT [OPTION of kvctl reload]...
set -eu
dir=${1:?usage: reload.sh DIR PORT}
port=${2:?usage: reload.sh DIR PORT}
shift 2

exec kvctl reload --prefix /app --into "$dir" --each "$@" -- \
    curl -fsS --max-time 60 -X POST "http://127.0.0.1:$port/actuator/refresh"
