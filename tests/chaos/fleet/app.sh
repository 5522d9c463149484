#!/bin/bash
# The program of kvctl reload (see followers.py). It needs a moment to stop.
trap 'trap "" TERM; echo "down $HOST"; sleep 0.3; exit' TERM
sleep infinity &
echo "up $HOST $(<"$KVD_RELOAD_DIR/version")"
wait
