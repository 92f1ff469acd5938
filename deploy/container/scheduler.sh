#!/bin/sh
# A placeholder for your program: it works until it gets TERM, and then cleans up.
trap 'echo "$(hostname) cleans up"; exit 0' TERM
echo "$(hostname) works, term $REDLOCK_FENCE"
while :; do sleep 1 & wait $!; done
