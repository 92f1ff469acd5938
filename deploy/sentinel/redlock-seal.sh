#!/bin/sh
# /usr/local/bin/redlock-seal.sh, on every sentinel's host. It starts a new master's quarantine at the failover, so
# that the next lock need not wait for it. Without the hook, that lock waits if the new master has evicted a key.
# In each sentinel.conf:
#
#   sentinel client-reconfig-script mymaster /usr/local/bin/redlock-seal.sh
#
# Every sentinel needs it, since the first one calls it while the others still name the old master.
# If the sentinel's unit has NoExecPaths, add this file, /bin/sh and /usr/bin/redlock to its ExecPaths.
export REDLOCK_NODES='redis+sentinel://sentinel1,sentinel2,sentinel3/mymaster'
#export REDLOCK_PASSWORD_FILE=/etc/redlock.password
#export REDLOCK_SENTINEL_PASSWORD_FILE=/etc/redlock.sentinel-password
# These must be the same as on all clients: if every server has lost its data, the new seals record them.
export REDLOCK_MAX_TTL=10s
export REDLOCK_LIST_VERSION=0
export REDLOCK_CACHE_MODE=false
export REDLOCK_BEST_EFFORT=false

# A sentinel kills a script after 60 s, and repeats one that exits with 1.
exec /usr/bin/redlock check --seal --no-defaults --wait 30s
