#!/bin/sh
# A shell job as a program for redlock chaos. The job checks nothing: redlock run stops it before the lease expires.
while sleep 0.1; do
	redlock run job -- timeout "$CHAOS_HOLD" sh -c '
		while echo "job $CHAOS_CLIENT.$$ $REDLOCK_FENCE" >>"$CHAOS_LOG"; do sleep 0.05; done'
done
