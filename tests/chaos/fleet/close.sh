#!/bin/bash
# kvctl is stopped at a random moment of its request (see closing.py).
RANDOM=$SEED
for limit in 10 20 40 80 160 320; do
    for command in lock elect; do
        value=()
        [ $command = lock ] || value=("$HOST")
        kvctl $command "$ROW" "${value[@]}" --ttl 120 -- false &
        sleep "$((20 + RANDOM % limit))e-3"
        kill $!
        wait $!
        [ $? = 143 ] || exit 1
    done
done
