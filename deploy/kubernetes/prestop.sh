#!/bin/sh
# A preStop hook for the server's container, in a pod that has a server and a sentinel. On a master it fails over with the
# steps of planned-failover.sh, which must be in the same folder, so that leases and writes are kept. On a replica it does
# nothing. docs/operations.md says how to install it.
#
#   prestop.sh SERVER-HOST SERVER-PORT SENTINEL-PORT GROUP
#
# SERVER-HOST and SERVER-PORT lead to this pod's server, and SENTINEL-PORT is that of the other pods' sentinels. The hook
# needs redis-cli or valkey-cli, but no redlock command. It takes the variables for passwords and TLS that the first lines
# of planned-failover.sh list.
#
# The exit code is 0 if the server is a replica now, 1 if no failover was ordered, and 2 if the hook did not finish or writes
# may be lost. Kubernetes stops the pod in any case, and shows the output only of a hook that fails.

PLANNED_FAILOVER_STEPS_ONLY=yes
# shellcheck source-path=SCRIPTDIR source=../sentinel/planned-failover.sh
. "$(dirname "$0")/planned-failover.sh"

# These are seconds. The last two must add up to less than a pod's default grace period of 30.
retry_for=10
work_for=20
linger_for=5

own_info() { server "$own_host" "$own_port" info "$1"; }

# fail_over is one attempt, through the sentinel at sentinel_host.
fail_over() {
	trap 'refuse interrupted' HUP INT TERM
	check_redis

	# The name of a pod that was deleted by force may already lead to its successor, which must stay.
	named_id=$(master info server | info_field run_id)
	own_id=$(own_info server | info_field run_id)
	[ -n "$named_id" ] || refuse "the sentinel's master does not show its run id"
	[ -n "$own_id" ] || refuse "this pod's server does not show its run id"
	[ "$named_id" = "$own_id" ] || refuse "the sentinel's master is not this pod's server, whose last writes may be lost"

	hand_over
	await_sentinel $(($(date +%s) + work_for))
	# Nobody would see the warning of a hook that succeeds.
	has_kept_writes || give_up "the failover has finished, but writes may be lost"
}

# find_peers sets peers to the hosts of the server's replicas, and fails if the server is a replica itself. This pod's own
# sentinel is of no use: it gets SIGTERM as the hook begins, and a failover ends with the sentinel that leads it.
find_peers() {
	reply=$(own_info replication) || case $reply in
		*WRONGPASS*) refuse "this pod's server refuses the user or the password; check REDIS_CLI, then REDIS_PASSWORD_FILE, then REDISCLI_AUTH" ;;
		*NOAUTH*) refuse "this pod's server needs a password; give it in REDISCLI_AUTH, or in the file that REDIS_PASSWORD_FILE names" ;;
		*) refuse "cannot use this pod's server: ${reply:-no answer}" ;;
	esac

	connected=$(echo "$reply" | sed -n 's/^slave[0-9]*:ip=\([^,]*\),.*/\1/p')
	peers=${connected:-${peers:-}} # replicas leave in somebody else's failover, and their sentinels can tell that
	[ "$(echo "$reply" | info_field role)" != slave ]
}

# try_peers ARGUMENTS... tries each peer's sentinel until one has ordered a failover, and returns the hook's exit code. An
# attempt is a process of its own, so that one timeout bounds all its steps.
try_peers() {
	[ -n "$peers" ] || say "the master has no replica"
	for peer in $peers; do
		elapsed=$(($(date +%s) - began))
		[ "$elapsed" -le "$retry_for" ] || break

		say "through the sentinel at $peer:"
		PRESTOP_PEER=$peer timeout -s KILL $((work_for - elapsed)) sh "$0" "$@"
		case $? in
			0) return 0 ;;
			1) continue ;;
			2) return 2 ;;
		esac
		say "the failover has not finished in $work_for s"
		return 2
	done
	return 1
}

[ $# = 4 ] || refuse "usage: prestop.sh SERVER-HOST SERVER-PORT SENTINEL-PORT GROUP"
own_host=$1 own_port=$2 sentinel_port=$3 group=$4
need_programs timeout awk
if ! command -v redis-cli >/dev/null; then
	REDIS_CLI=${REDIS_CLI:-valkey-cli}
	SENTINEL_CLI=${SENTINEL_CLI:-valkey-cli}
fi
patience=2 # a sentinel that hangs must leave time for the next

if [ -n "${PRESTOP_PEER:-}" ]; then
	sentinel_host=$PRESTOP_PEER
	fail_over
	exit
fi

began=$(date +%s)
drop_needless_password "$own_host" "$own_port"
find_peers || exit 0

# A refusal does not keep the pod, and its cause may pass: the pod before this one may still be syncing.
while :; do
	report=$(try_peers "$@" 2>&1)
	code=$?
	[ "$code" = 1 ] || break

	sleep 0.5
	if ! find_peers; then # somebody else has failed over
		code=0
		break
	fi
	if [ "$(date +%s)" -ge $((began + retry_for)) ]; then
		echo "$report" >&2
		say "the hook has refused to fail over, so the pod stops as the master and leases may be lost"
		exit 1
	fi
done
echo "$report" >&2

# Clients keep their leases, and skip the quarantine, only if the old master tells them that it has stepped down.
# An attempt that was killed has used up some of that time, by waiting for its last call.
overrun=$(($(date +%s) - began - work_for))
[ "$overrun" -le 0 ] || linger_for=$((linger_for - overrun))
[ "$linger_for" -le 0 ] || sleep "$linger_for"
exit "$code"
