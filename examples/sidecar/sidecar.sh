#!/bin/sh
# Keeps DIR at the release of /app that is meant for this host, and tells the application on PORT
# to reload it. If the application rejects a release, kvctl restores the previous one.
#
#     sidecar.sh DIR PORT [OPTION of kvctl reload]...
set -eu
dir=${1:?usage: sidecar.sh DIR PORT}
port=${2:?usage: sidecar.sh DIR PORT}
shift 2

# Retries would delay a revert. kvctl repeats the command until a starting application answers.
exec kvctl reload --prefix /app --into "$dir" --in-place --each "$@" -- \
    curl -fsS --max-time 60 -X POST "http://127.0.0.1:$port/-/reload"
