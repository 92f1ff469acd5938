#!/bin/sh
# A planned failover of a Sentinel group, in which the old master takes no write that its successor lacks. Locks then need
# not wait for a quarantine, and leases are kept. docs/operations.md says what the application's own writes meet.
#
#   planned-failover.sh SENTINEL-HOST SENTINEL-PORT GROUP
#
# It needs Redis 6.2 or Valkey, and redis-cli, timeout and redlock in PATH. Give it the clients' REDLOCK_NODES and other
# REDLOCK_ variables. Do not run it under redlock run, whose lease depends on the master that it pauses. Its own commands
# need an administrator, not the lock's user:
#
#   REDIS_CLI               how to reach a server; for example "redis-cli --user admin --tls --cacert /etc/ssl/ca.pem"
#   REDIS_PASSWORD_FILE     a file with that user's password
#   REDISCLI_AUTH           that password, if no file is given; or VALKEYCLI_AUTH, if the client reads it. No sentinel gets either.
#   SENTINEL_CLI            how to reach a sentinel; "redis-cli" by default, like REDIS_CLI
#   SENTINEL_PASSWORD_FILE  a file with the sentinels' password
#   VOTE_WAIT               for how many seconds to wait until the group votes again; 120 by default
#
# The exit code is 0 when the group votes with a new master, 1 if no failover was ordered, and 2 if one was ordered but did
# not get that far. The lock is safe whatever happens here: at worst it waits for its usual quarantine.
set -uf

say() { printf 'planned-failover: %s\n' "$*" >&2; }
refuse() { say "$*; the master is unchanged"; exit 1; }
give_up() { say "$*"; exit 2; }

drop_inherited_password() { unset REDISCLI_AUTH VALKEYCLI_AUTH; }

# exec_client CLI PASSWORD-FILE HOST PORT [COMMAND...] replaces its subshell, and prints the reply, also if it is an error.
# It puts no password on a command line.
exec_client() {
	cli=$1 password_file=$2 host=$3 port=$4
	shift 4
	case ${cli%% *} in *_AUTH=*) # timeout would print the password, as the name of a missing program
		echo "REDIS_CLI and SENTINEL_CLI must begin with a program, not with a variable"
		exit 1
	esac

	if [ -n "$password_file" ]; then
		drop_inherited_password # valkey-cli prefers its own variable
		REDISCLI_AUTH=$(tr -d '\r\n' <"$password_file") || exit
		export REDISCLI_AUTH
	fi

	# The warning about -a would be read as the reply. Its flag comes last, since a wrapper may find the address by position.
	# shellcheck disable=SC2086 # cli has options
	exec timeout -s KILL "${patience:-5}" $cli -e --raw -h "$host" -p "$port" --no-auth-warning "$@" 2>&1
}
server() (exec_client "${REDIS_CLI:-redis-cli}" "${REDIS_PASSWORD_FILE:-}" "$@")
master() { server "$master_host" "$master_port" "$@"; }
sentinel_at() (
	drop_inherited_password # it is the servers'
	exec_client "${SENTINEL_CLI:-redis-cli}" "${SENTINEL_PASSWORD_FILE:-}" "$@"
)
sentinel() { sentinel_at "$sentinel_host" "$sentinel_port" sentinel "$@"; }

# drop_needless_password HOST PORT drops an inherited password if that server refuses it, and answers without it. The variable
# may be empty or meant for other servers, and the client's complaint would be read as the reply.
drop_needless_password() {
	[ -z "${REDIS_PASSWORD_FILE:-}" ] || return 0
	[ -n "${REDISCLI_AUTH+set}${VALKEYCLI_AUTH+set}" ] || return 0
	case $(server "$1" "$2" role) in *"AUTH failed"*) ;; *) return 0 ;; esac

	if (drop_inherited_password && server "$1" "$2" role >/dev/null); then
		drop_inherited_password
	fi
}

# These read a reply from the standard input: a field of INFO, or of a list of names and values.
info_field() { tr -d '\r' | sed -n "s/^$1://p"; }
list_field() { awk -v name="$1" 'NR % 2 == 0 && key == name { print; exit } { key = $0 }'; }

# live_entries reads a sentinel's list of servers or sentinels, and prints "HOST,PORT RUN-ID" for each that is not down.
live_entries() {
	awk '
		NR % 2 == 0 { field[key] = $0 }
		NR % 2 == 0 && key == "flags" && !/s_down/ { print field["ip"] "," field["port"], field["runid"] }
		{ key = $0 }'
}

# now prints the master's clock in milliseconds, by which its pause ends.
now() { master time | awk 'NR == 1 { seconds = $0 } NR == 2 { printf "%.0f\n", seconds * 1000 + $0 / 1000 }'; }
is_before() { [ "$(now)" -lt "$1" ] 2>/dev/null; }

# views asks the sentinels all at once, and prints "HOST,PORT FLAGS EPOCH" of the group for each that answers in a second.
views() (
	patience=1
	for asked in $sentinels; do
		{
			view=$(sentinel_at "${asked%,*}" "${asked#*,}" sentinel master "$group") || exit
			echo "$asked $(echo "$view" | list_field flags) $(echo "$view" | list_field config-epoch)"
		} &
	done
	wait
)

# shows_other_failover reads views, and succeeds if one has a failover that this run did not order. Only the sentinel that
# leads a failover has the flag, and a higher epoch remains when it has finished.
shows_other_failover() {
	awk -v epoch="$epoch" -v ordered_at="$ordered_at" '
		$2 ~ /failover_in_progress/ && $1 != ordered_at { found = 1 }
		$3 > epoch && ordered_at == "" { found = 1 }
		END { exit !found }'
}

check_group() {
	about=$(sentinel master "$group") || refuse "the sentinel does not show the group: ${about:-no answer}"
	master_host=$(echo "$about" | list_field ip) master_port=$(echo "$about" | list_field port)
	flags=$(echo "$about" | list_field flags)
	[ "$flags" = master ] || refuse "the master is down or being replaced ($flags)"
	reply=$(sentinel ckquorum "$group") || refuse "too few sentinels are up: $reply"
	reply=$(sentinel failover "$group does not exist")
	case $reply in *"No such master"*) ;; *) refuse "the sentinel would refuse a failover: $reply" ;; esac
	tilt=$(sentinel_at "$sentinel_host" "$sentinel_port" info sentinel | info_field sentinel_tilt)
	[ "$tilt" != 1 ] || refuse "the sentinel is in TILT mode, and would begin the failover only after the pause; try again in 30 s"

	# A paused master does not answer the sentinels, so the pause must end well before they take it for down.
	down_after=$(echo "$about" | list_field down-after-milliseconds)
	pause=$((down_after * 3 / 5))
	[ "$pause" -le 10000 ] || pause=10000
	[ "$pause" -ge 1500 ] || refuse "down-after-milliseconds is $down_after, which leaves no time for a pause; raise it to 2500 or more"
}

# check_sentinels sets sentinels to those that answer, each as HOST,PORT, so that a silent one uses up none of the pause.
check_sentinels() {
	epoch=$(echo "$about" | list_field config-epoch)
	ordered_at=
	sentinels="$sentinel_host,$sentinel_port $(sentinel sentinels "$group" | live_entries | cut -d ' ' -f 1)"
	reply=$(views)
	if echo "$reply" | shows_other_failover; then
		refuse "a sentinel shows another failover"
	fi
	sentinels=$(echo "$reply" | cut -d ' ' -f 1)
}

check_master() {
	drop_needless_password "$master_host" "$master_port"
	reply=$(master role) || refuse "cannot use the master $master_host:$master_port: ${reply:-no answer}"
	[ "$(echo "$reply" | head -n 1)" = master ] || refuse "$master_host:$master_port is no master"
	# The server checks the commands as it queues them. None is executed, and none would do anything.
	reply=$(printf '%s\n' multi 'client pause 0 write' 'client unpause' 'client kill addr 0.0.0.0:0' 'replicaof no one' time discard | master)
	[ "$(echo "$reply" | grep -c '^QUEUED')" = 5 ] ||
		refuse "the master would refuse a command of this script: $(echo "$reply" | grep -v -e '^QUEUED' -e '^OK' | head -n 1)"
	reply=$(master client pause 0 write) || refuse "the master cannot pause its writes: $reply"
}

has_master_password() { [ -n "$(server "$1" "$2" config get masterauth | sed -n 2p)" ]; }

# check_replicas sets replicas to those that the sentinel may promote, each as HOST,PORT.
check_replicas() {
	reply=$(sentinel replicas "$group") || refuse "the sentinel does not list the replicas: $reply"
	replicas=$(echo "$reply" | awk '
		NR % 2 == 0 { field[key] = $0 }
		NR % 2 == 0 && key == "slave-priority" && $0 != 0 && field["flags"] !~ /s_down/ { print field["ip"] "," field["port"] }
		{ key = $0 }')
	[ "$(echo "$reply" | grep -c -x slave-priority)" = "$(echo "$about" | list_field num-slaves)" ] ||
		refuse "the sentinel hides a replica that it might promote; set replica-announced yes on it"
	[ -n "$replicas" ] || refuse "the group has no replica that could be promoted"

	# The sentinel would promote such a server under one address, and make it its own replica under the other.
	twice=$(printf '%s\n' "$about" "$reply" | live_entries | awk '
		$2 in first { print first[$2], "and as", $1; exit }
		$2 != "" { first[$2] = $1 }' | tr , :)
	[ -z "$twice" ] ||
		refuse "the sentinel lists one server twice, as $twice; set its replica-announce-ip, then send SENTINEL RESET to each sentinel, 30 s apart"

	for replica in $replicas; do
		host=${replica%,*} port=${replica#*,}
		reply=$(server "$host" "$port" info replication) || refuse "cannot use the replica $host:$port: ${reply:-no answer}"
		[ "$(echo "$reply" | info_field master_link_status)" = up ] || refuse "the replica $host:$port is not in sync yet"
		if has_master_password "$host" "$port" && ! has_master_password "$master_host" "$master_port"; then
			refuse "the master could not follow its successor; set masterauth on it, as on its replicas"
		fi
	done
}

# check_redis has every check that needs no redlock command.
check_redis() {
	check_group
	check_sentinels
	check_master
	check_replicas
}

check_lock() {
	reply=$(redlock check --json 2>&1) || refuse "not all nodes vote, as during another failover; run redlock check, with the clients' REDLOCK_ variables"
	case $reply in *"/$group\""* | *"/$group?"*) ;; *) refuse "REDLOCK_NODES does not list the sentinels of $group" ;; esac
}

# claim_pause lets only one of two simultaneous runs go on. Two sentinels would both accept an order, and could promote different
# replicas. A paused server holds back a transaction that has a script, so this one begins a short pause only if none is on.
claim_pause() {
	printf '%s\n' multi 'client pause 1500 write' 'eval return 0' exec | master >/dev/null 2>&1
	# Only timeout has a higher exit code. A user who may not run scripts goes on without this guard.
	[ $? -gt 1 ] || return 0

	trap - EXIT # the pause is not this run's
	refuse "the master is paused already, perhaps by another run, or does not answer"
}

# stop_pings keeps the paused master from pinging its replicas. One ping after the promotion would put all other servers ahead
# of the new master, so that they need a full sync. A user who may not run CONFIG goes on without this.
stop_pings() {
	never=2000000000
	period=$(master config get repl-ping-replica-period | sed -n 2p)
	case $period in '' | "$never") return ;; esac # in the second case, another run knows the real value

	ping_period=$period
	master config set repl-ping-replica-period "$never" >/dev/null
	[ $? != 1 ] || ping_period= # after a timeout it may have been set all the same
}

resume_pings() {
	[ -n "$ping_period" ] || return 0
	master config set repl-ping-replica-period "$ping_period" >/dev/null ||
		say "warning: set repl-ping-replica-period back to $ping_period on $master_host:$master_port"
}

# await_replicas waits until every replica that may be promoted has all that the paused master has written.
await_replicas() {
	offset=$(master info replication | info_field master_repl_offset)
	for replica in $replicas; do
		host=${replica%,*} port=${replica#*,}
		until [ "$(server "$host" "$port" info replication | info_field slave_repl_offset)" -ge "$offset" ] 2>/dev/null; do
			is_before $((paused_at + pause / 3)) || refuse "the replica $host:$port has not caught up in time; try again when the load is lower"
			sleep 0.02
		done
	done
}

# order_failover goes on unless the sentinel has refused. Without an answer it may have begun all the same.
order_failover() {
	# A sentinel accepts the order while another one fails over, and afterwards would replace a master that is not paused.
	if views | shows_other_failover; then
		refuse "another failover has begun meanwhile"
	fi
	is_before $((paused_at + pause / 2)) || refuse "too little of the pause is left; try again from a nearer host"

	trap '' HUP INT TERM # from here on, finishing is quicker than stopping
	reply=$(sentinel failover "$group") || case $reply in
		ERR\ * | NO[A-Z]* | INPROG* | DENIED*) refuse "the sentinel refused: $reply" ;;
		*) say "warning: the sentinel did not answer the order" ;;
	esac
	ordered_at=$sentinel_host,$sentinel_port
}

# await_promotion sets host and port to the replica that has become a master. It goes on after the pause, since the old master
# then takes writes that are lost.
await_promotion() {
	deadline=$(($(date +%s) + pause / 1000 + 5))
	while [ "$(date +%s)" -lt "$deadline" ]; do
		for replica in $replicas; do
			host=${replica%,*} port=${replica#*,}
			[ "$(server "$host" "$port" role | head -n 1)" != master ] || return 0
		done
		sleep 0.02
	done
	give_up "no replica was promoted; if the sentinel still promotes one, locks wait for their usual quarantine"
}

# demote does what the sentinels would do only seconds later, and without the pause.
demote() {
	reply=$(master replicaof "$host" "$port") || give_up "the old master did not step down, which is left to the sentinels: $reply"
	demoted=$(master info replication) # at once, since a full sync overwrites its offset
	master client kill type normal >/dev/null
	master client kill type pubsub >/dev/null
}

unpause() { master client unpause >/dev/null || say "warning: the pause could not be ended, and ends by itself within $pause ms"; }
has_stepped_down() { [ "$(master role | head -n 1)" = slave ]; }

# end_own_pause is for a run that stops early. A server has only one pause, on which another run's failover may depend.
end_own_pause() {
	if views | shows_other_failover && ! has_stepped_down; then
		say "the pause is left to the other failover, and ends by itself within $pause ms"
	else
		unpause
	fi
}

# has_kept_writes compares the offset at which the old master stepped down with that of the promotion. The clock cannot
# tell, since any client can end a pause.
has_kept_writes() {
	promoted=$(server "$host" "$port" info replication) || return
	old_id=$(echo "$promoted" | info_field master_replid2)
	first_missing=$(echo "$promoted" | info_field second_repl_offset)
	last_written=$(echo "$demoted" | info_field master_repl_offset)
	ping_size=14 # the master may have refused to stop its pings, and every write is longer

	case $demoted in
		*"master_replid:$old_id"*) [ "$last_written" -lt $((first_missing + ping_size)) ] ;;
		*"master_replid2:$old_id"*) true ;; # its successor has compared the offsets, and granted a partial sync
		*) false ;;
	esac
}

hand_over() {
	patience=1
	ping_period=
	trap 'end_own_pause; resume_pings' EXIT
	paused_at=$(now)
	claim_pause
	reply=$(master client pause "$pause" write) || refuse "the master did not pause: $reply"
	if has_stepped_down; then
		say "another failover has replaced the master meanwhile, so this run orders none"
		exit 1
	fi

	stop_pings
	await_replicas
	order_failover
	await_promotion
	demote
	unpause
	trap - EXIT

	patience=5
	resume_pings
	has_kept_writes || say "warning: the offsets do not show that the new master has all of the old one's writes, so the last writes may be lost"
	reply=$(master config rewrite) || case $reply in
		*"without a config file"*) ;;
		*) say "warning: the old master would restart as a master, until the sentinels correct that: $reply" ;;
	esac
}

# has_finished succeeds once the sentinel has switched to the promoted replica. GET-MASTER-ADDR-BY-NAME names that server
# earlier, while the other replicas do not follow it yet.
has_finished() {
	about=$(sentinel master "$group") || return
	[ "$(echo "$about" | list_field ip),$(echo "$about" | list_field port)" = "$host,$port" ]
}

# await_sentinel DEADLINE and await_votes DEADLINE take a time of date +%s.
await_sentinel() {
	until has_finished; do
		[ "$(date +%s)" -lt "$1" ] ||
			give_up "the sentinel has not finished: it waits for a replica, or has abandoned the failover or stopped; see SENTINEL MASTER $group on each"
		sleep 0.1
	done
}

await_votes() {
	until reply=$(redlock check --seal --no-defaults 2>&1 && redlock check 2>&1); do
		[ "$(date +%s)" -lt "$1" ] || give_up "the group does not vote yet: $reply"
		sleep 0.2
	done
}

need_programs() {
	for program; do
		command -v "$program" >/dev/null || refuse "$program is not in PATH"
	done
}

# The preStop hook in deploy/kubernetes reads this file for the steps above.
[ -z "${PLANNED_FAILOVER_STEPS_ONLY:-}" ] || return 0

[ $# = 3 ] || refuse "usage: planned-failover.sh SENTINEL-HOST SENTINEL-PORT GROUP"
sentinel_host=$1 sentinel_port=$2 group=$3
case ${VOTE_WAIT:-120} in *[!0-9]* | 0?*) refuse "VOTE_WAIT must be a number of seconds" ;; esac
need_programs timeout redlock

trap 'refuse interrupted' HUP INT TERM
check_redis
check_lock
# The short pause needs a seal that knows the master's present replication ID, which an idle deployment may lack.
reply=$(redlock check --seal --no-defaults 2>&1) || refuse "$reply"

hand_over

trap 'give_up "interrupted; the failover goes on, and the next lock or redlock check --seal --no-defaults ends its pause"' HUP INT TERM
deadline=$(($(date +%s) + ${VOTE_WAIT:-120}))
await_sentinel "$deadline"
await_votes "$deadline"
echo "$group votes again; its master is $host port $port, and the old one may be stopped"
