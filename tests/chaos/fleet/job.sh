#!/bin/bash
# The command of kvctl lock and elect (see locks.py). It needs a second to stop after SIGTERM.
trap 'kill $!; echo "end $HOST"; exit 42' USR1
trap 'trap "" TERM; sleep 1; echo "end $HOST"; exit 43' TERM
sleep infinity &
echo "start $HOST ${KVD_FENCE##*:} $$"
wait
