/* Changes of the list of nodes: two lists are never open at once, and some command always leads out.
 *
 * Two operators run commands from one shell history (histories.pml), in any order. A command may be paused or interrupted
 * before any write. Nodes restart empty, are retired by hand, or die for good; operators name the dead ones as gone.
 * Clients get a list once a command has reported it, keep it for ever, and seal its empty nodes. The parts of judge have
 * the names of their functions in internal/core/admin/change.
 *
 * Left out: leases and time, unless LEASES is set; the length of a quarantine; restarts from snapshots; what a move
 * copies; seals that 0.2 or 0.1 closed without a record.
 *
 * The claims assume that no list loses a majority of its nodes in these ways, unless MAJORITY is set, and that a node
 * which was retired by hand does not restart empty. */

#include "common.pml"
#include "histories.pml"

mtype = {
	none,
	conditional,   /* a write replaces only the settings and the record that the command has seen */
	commit,        /* a second pass adds the new list to the records */
	commit_first,  /* no node is opened before all have committed */
	keep_old,      /* a node that has committed still names the old list */
	carry_open,    /* a closed node names all lists that its command has found */
	report_last,   /* clients get a list only after the last pass */
	seal_majority, /* a command reaches a quorum of the list of each seal in force */
	open_majority, /* and of each list that a closed node names */
	not_retired,   /* retired nodes do not count for that */
	some_list,     /* a move or an undo needs a node that is in force or closed */
	same_target,   /* the seal of a finished change goes to no other nodes */
	no_shrink,     /* init --replace leaves out no node */
	stay_retired,  /* an undo, or a repeated move, opens no node that was retired by hand */
	quarantine,    /* a node that is opened does not vote until the old leases have expired */
	successor,     /* a retired node counts if the command reaches the list that has replaced it */
	by_address,    /* where an unfinished change names a list, its empty nodes count */
	not_done,      /* the empty nodes of a finished change's list do not count */
	same_old,      /* an undo goes back to the list and the settings that its move began with */
	no_swap,       /* init --replace that changes no setting accepts an empty node only if a record names it */
	open_first,    /* no node is retired or done before all of the new list are open */
	version_rises, /* a move is refused where its version is, or was, in force for another list */
	only_finish    /* a repeated command opens nothing again */
};

/* What a scope may set. */
#ifndef RUNS
#define RUNS 3      /* how many commands may write; 0 for any number */
#endif
#ifndef OPERATORS
#define OPERATORS 2
#endif
#ifndef LOSSES
#define LOSSES 1    /* how often a node restarts empty, is retired or dies */
#endif
#define FORGET 1
#define RETIRE 2
#define DIE 4
#ifndef FAULTS
#define FAULTS FORGET
#endif
#ifndef MAJORITY
#define MAJORITY 0
#endif
#ifndef TORN
#define TORN 0      /* 1: a command reads one node after the other, and not all at one moment */
#endif
#ifndef LEASES
#define LEASES 0    /* 1: clients acquire the lock, and quarantines pass */
#endif
#ifndef INIT
#define INIT 0      /* 1: somebody runs init --force on A whenever all its nodes are empty */
#endif
#ifndef MISTAKES
#define MISTAKES 0  /* 1: a move or an undo may name an old list that clients were never given; 2: they get it from an idle undo */
#endif
#ifndef WAY_OUT
#define WAY_OUT 1   /* 0: only the first claim is checked */
#endif

#define in(i, set) (((set) >> (i)) & 1)
#define count(set) (((((set) & 31) * 33825) & 69905) % 15) /* the bits of a set of five at most */
#define most(set, l) (2 * count((set) & members[l]) > size[l])
#define alike(l, m) (size[l] == size[m] && version[l] == version[m])
#define sameSeal(l, m) (alike(l, m) && ttl[l] == ttl[m])
#define when(condition, effect) if :: (condition) -> effect :: else fi
#define eachNode(i) for (i : 0 .. NODES - 1)
#define eachList(l) for (l : A .. C)

#define NEXT 3 /* a list of seekWayOut */
#define NO_LIST 4
byte members[4], size[4], version[4], ttl[4];
byte kinds[7], froms[7], tos[7], commands;

/* Seals. */
#define EMPTY 0
#define IN_FORCE 1
#define VOID 2
#define MOVING 3
#define RETIRED 4

/* Where a command stands. A record has CLOSE, COMMIT, FINISH or BY_HAND as its phase. */
#define IDLE 0
#define CLOSE 1
#define COMMIT 2
#define OPEN 3
#define FINISH 4
#define READ 5
#define BY_HAND 6

typedef Node {
	byte seal;
	byte to;    /* the list whose setting the seal has; with a record, also its target */
	byte phase; /* 0 without a record */
	byte open;  /* the set of lists that may still grant, or be opened */
	byte was;   /* the list whose setting the old seal had, while a change is under way */
	byte old    /* the record's From, for as long */
};
Node n[NODES];

/* A record has the id of its run, so a conditional write succeeds only if nobody has written the node meanwhile, or if it
 * had no record and is again as it was: empty, or sealed with the same settings. A client that writes a seal again changes
 * nothing here. A command that repeats its first pass (writeFirst) is one that is interrupted and begins again. */
typedef Operator {
	byte cmd, pass;
	byte todo;     /* the nodes that this pass can still write */
	byte nodes;    /* the nodes that later passes write; none once a write of this pass is bound to fail */
	byte same;     /* the nodes that are as the command last saw them */
	byte sawEmpty;
	byte sawBare[3]; /* for each list, the nodes that had its settings and no record */
	byte open, was, old
#if TORN
	; Node view[NODES]
#endif
};
Operator op[2];

/* A step is long, and Spin would compile it once for each node or command. So there is a process for each instead. */
#define who (_pid % OPERATORS)
#define mine (_pid / OPERATORS)
#define me op[who]

byte given = one(A); /* the set of lists that clients have */
byte lost, dead;     /* sets of nodes */
byte runs, losses;
byte keys, resting;  /* with LEASES: the nodes that have the key of a valid lease, and those in quarantine */
bool held, twoOpen, stuck;

#define SAFE !(twoOpen || stuck)

/* Scratch, 0 between two steps. From seen on they are sets of nodes. */
byte i, j, l, m, a, b, c, kind, from, to, was, old, found, verdict, votes[3], try, out, seal0, phase0;
byte seen, stays, other, sealed, inForce, closed, retired, movedHere, opened, recorded, committed, hand;
bool bad;

inline clearScratch() {
	i = 0; j = 0; l = 0; m = 0; a = 0; b = 0; c = 0; kind = 0; from = 0; to = 0; was = 0; old = 0; found = 0; verdict = 0; bad = false;
	seen = 0; stays = 0; other = 0; sealed = 0; inForce = 0; closed = 0; retired = 0; movedHere = 0; opened = 0; recorded = 0;
	committed = 0; hand = 0
}

#define add(set, i, condition) set = set | ((condition) << (i))

inline findBearers(set, list_) {
	set = 0;
	eachNode(k) { add(set, k, n[k].seal == IN_FORCE && sameSeal(n[k].to, list_)) };
	set = set & members[list_]
}

/* The first claim. Two lists are open if each has clients, and a majority that bears its seal, and the two majorities
 * need not meet. With LEASES, no list may grant the lock while a lease is valid, either. */
inline checkLists() {
	eachList(l) {
		if
		:: in(l, given) && (held || given >> l > 1) ->
			findBearers(a, l);
			twoOpen = twoOpen || held && most(a & ~keys & ~resting, l);
			for (m : l + 1 .. C) {
				if
				:: in(m, given) && most(a, l) ->
					findBearers(b, m);
					twoOpen = twoOpen || most(b, m) && count(a | b) >= size[l] / 2 + size[m] / 2 + 2
				:: else
				fi
			}
		:: else
		fi
	}
}

#define anyBare(x) (op[x].sawBare[A] | op[x].sawBare[B] | op[x].sawBare[C])
#define isBare(i, l) (n[i].seal == IN_FORCE && !n[i].phase && sameSeal(n[i].to, l))

inline keepBare(y, set) {
	op[y].sawBare[A] = op[y].sawBare[A] & (set); op[y].sawBare[B] = op[y].sawBare[B] & (set); op[y].sawBare[C] = op[y].sawBare[C] & (set)
}

inline stop(x) {
	op[x].cmd = 0; op[x].pass = IDLE; op[x].todo = 0; op[x].nodes = 0; op[x].same = 0; op[x].sawEmpty = 0; keepBare(x, 0);
	op[x].open = 0; op[x].was = 0; op[x].old = 0
}

/* put writes node i, and tells the operators, but for the writer. */
inline put(writer, seal_, to_, phase_, open_, was_) {
	n[i].seal = seal_; n[i].to = to_; n[i].phase = phase_; n[i].open = open_; n[i].was = was_;
	n[i].old = (phase_ == CLOSE || phase_ == COMMIT -> me.old : 0);
	for (k : 0 .. 1) {
		if
		:: k != writer && op[k].pass != IDLE && has(conditional) ->
			op[k].same = op[k].same & ~one(i);
			add(op[k].same, i, n[i].seal == EMPTY && in(i, op[k].sawEmpty));
			add(op[k].same, i, in(i, op[k].sawBare[n[i].to]) && isBare(i, n[i].to));
			when(op[k].pass != READ && in(i, op[k].todo & ~op[k].sawEmpty & ~anyBare(k)), op[k].todo = op[k].todo & ~one(i); op[k].nodes = 0);
			when(op[k].pass != READ && !op[k].nodes, op[k].same = op[k].same & op[k].todo; when(!op[k].todo, stop(k)))
		:: else
		fi
	}
}
#define NOBODY 2

#if TORN
#define v me.view
#else
#define v n
#endif
#define refuse(condition) bad = bad || (condition)
#define guard(present, condition) refuse(present && (condition))
#define isOld(i) (kind == MOVE -> in(i, other & ~opened) : in(i, stays))

inline sortNodes() {
	kind = kinds[c]; from = froms[c]; to = tos[c];
	seen = (members[from] | members[to]) & ~dead; stays = members[to] & seen; other = (kind == RESEAL -> 0 : members[from] & seen);
	bad = !most(seen, (kind == MOVE -> from : to)) || kind != UNDO && stays != members[to];
	sealed = 0; inForce = 0; closed = 0; retired = 0; movedHere = 0; opened = 0; recorded = 0; committed = 0;
	eachNode(i) {
		if
		:: in(i, seen) && v[i].seal != EMPTY ->
			add(sealed, i, 1); add(inForce, i, v[i].seal == IN_FORCE); add(retired, i, v[i].seal == RETIRED);
			add(closed, i, v[i].seal == VOID || v[i].seal == MOVING);
			add(opened, i, in(i, inForce & stays) && sameSeal(v[i].to, to));
			add(movedHere, i, kind == MOVE && in(i, retired & other) && v[i].phase != BY_HAND && version[v[i].to] == version[to]);
			add(recorded, i, v[i].phase != 0); add(committed, i, v[i].phase == COMMIT)
		:: else
		fi
	};
	refuse(!sealed) /* init --replace on empty servers is the last resort, and no command of a history */
}

inline oldSeal() {
	was = NO_LIST;
	eachNode(i) {
		l = (in(i, closed | (inForce & recorded & ~committed -> 0 : committed)) -> v[i].was : (in(i, inForce) -> v[i].to : NO_LIST));
		if
		:: isOld(i) && l != NO_LIST ->
			votes[l]++;
			when(was == NO_LIST || version[l] > version[was] || version[l] == version[was] && votes[l] > votes[was], was = l)
		:: else
		fi
	};
	votes[A] = 0; votes[B] = 0; votes[C] = 0
}

inline recordedOldList() {
	old = (kind == MOVE -> from : (kind == UNDO || was != NO_LIST && size[was] == size[to] -> to : NO_LIST));
	eachNode(j) {
		i = NODES - 1 - j; /* the first record wins */
		when(in(i, closed | committed) && (was == NO_LIST || v[i].was == NO_LIST -> was == v[i].was : sameSeal(v[i].was, was)), old = v[i].old)
	}
}

/* The next five judge node i, whose seal is that of list l. */
inline judgeVersion() {
	refuse(version[l] > version[to] && v[i].phase != BY_HAND && !(v[i].seal == MOVING && kind == UNDO))
}

inline judgeDone() {
	a = 0;
	eachNode(j) { add(a, j, in(j, closed) && v[j].was != NO_LIST && sameSeal(v[j].was, to)) };
	guard(has(same_target), kind != UNDO && v[i].phase == FINISH && (in(i, opened) || kind == MOVE && in(i, other) && version[l] == version[to]) &&
		(size[l] != size[to] || (stays & ~members[l] & ~a & (~opened | recorded))))
}

inline judgeReseal() {
	refuse(v[i].seal == MOVING || v[i].seal == RETIRED);
	a = 0;
	eachNode(j) { add(a, j, in(j, sealed) && version[v[j].to] == version[to]) };
	refuse(!a);
	m = (in(i, closed) -> v[i].was : l);
	guard(has(no_shrink), m != NO_LIST && version[m] == version[to] && size[m] > size[to])
}

inline judgeMove() {
	guard(has(version_rises), in(i, closed) && v[i].was != NO_LIST && version[v[i].was] >= version[to]);
	guard(has(stay_retired), in(i, stays) && v[i].phase == BY_HAND && opened);
	refuse(in(i, movedHere) && !(opened | stays & closed));
	if
	:: in(i, inForce & ~opened) ->
		refuse(!in(i, other));
		guard(has(version_rises), in(i, other) && version[l] >= version[to]);
		refuse(in(i, other) && was != NO_LIST && version[l] == version[was] && size[l] != size[from])
	:: else
	fi
}

inline judgeUndo() {
	refuse(was != NO_LIST && version[was] != version[to]);
	guard(has(same_old), old != NO_LIST && (size[old] != size[to] || (stays & ~members[old])) || was != NO_LIST && !sameSeal(was, to));
	refuse(in(i, inForce & ~stays) && closed)
}

/* A list of which a command knows only some addresses is taken for the whole one here. */
inline judgeLists() {
	hand = (has(not_retired) -> seen & ~retired : seen);
	eachNode(i) { add(hand, i, has(successor) && in(i, seen & retired) && v[i].phase == FINISH && most(seen & ~retired, v[i].to)) };
	found = 0;
	eachNode(i) {
		l = v[i].to;
		if
		:: in(i, closed) ->
			eachList(m) { guard(has(open_majority), in(m, v[i].open) && !most(hand, m)) };
			found = found | (has(carry_open) -> v[i].open : one(to))
		:: in(i, inForce) && (was == NO_LIST || version[l] >= version[was]) && (in(i, stays) || kind == MOVE) ->
			a = (in(i, opened) -> 0 : movedHere); b = 0;
			eachNode(j) {
				add(b, l, in(j, closed) && v[i].phase == FINISH && in(l, v[j].open)); /* closed again */
				if
				:: in(j, inForce) && alike(v[j].to, l) -> add(a, j, 1); add(b, v[j].to, in(j, (has(not_done) -> committed : recorded)))
				:: in(j, closed) && v[j].was != NO_LIST && alike(v[j].was, l) -> b = b | v[j].open; add(a, j, isOld(j))
				:: else
				fi
			};
			m = (kind == MOVE -> from : to);
			if
			:: 2 * count(a) > size[l] -> found = found | one((isOld(i) && size[m] == size[l] -> m : l))
			:: else ->
				a = 0;
				eachList(m) { when(!a && has(by_address) && in(m, b) && size[m] == size[l] && in(i, members[m]) && most(hand, m), a = one(m)) };
				found = found | (a -> a : one(l));
				guard(has(seal_majority), !a)
			fi
		:: else
		fi
	}
}

/* A move that has not committed needs the old list that the nodes name. */
inline judgeUnused() {
	a = opened | movedHere;
	eachNode(i) { add(a, i, in(i, closed) && in(v[i].to, v[i].open)) };
	eachList(m) { refuse(kind == MOVE && !a && found == one(m) && !most(other, m)) }
}

inline judgeProgress() {
	guard(has(some_list), kind != RESEAL && !found && !closed);
	if
	:: kind == UNDO && !closed && !(opened & recorded) -> verdict = FINISH
	:: else ->
		verdict = (kind != RESEAL && !has(only_finish) || !opened || (~opened & (stays & sealed | (kind == MOVE -> inForce : 0))) ||
			closed && !(opened & recorded) && !movedHere -> CLOSE : FINISH);
		a = stays & ~sealed;
		eachNode(i) { when(in(i, opened & recorded), a = a & ~members[v[i].to]) };
		b = 0;
		eachNode(i) { add(b, v[i].to, in(i, opened & recorded)) };
		eachNode(i) { when(in(i, closed) && !(in(i, committed) && in(v[i].to, b)), verdict = CLOSE) };
		when(a && (closed | committed), verdict = CLOSE);
		refuse(a && verdict == FINISH && (kind == MOVE || kind == RESEAL && has(no_swap)));
		when(kind == RESEAL, verdict = CLOSE)
	fi
}

/* judge sets verdict to the first pass of command c, or to IDLE if it is refused. */
inline judge() {
	sortNodes();
	oldSeal();
	recordedOldList();
	eachNode(i) {
		if
		:: in(i, sealed) && !bad ->
			l = v[i].to;
			judgeVersion();
			judgeDone();
			if :: kind == RESEAL -> judgeReseal() :: kind == MOVE -> judgeMove() :: else -> judgeUndo() fi
		:: else
		fi
	};
	when(kind == UNDO && has(stay_retired), seen = seen & ~(stays & retired); stays = stays & seen; refuse(!most(stays, to)));
	when(!bad, judgeLists(); judgeUnused(); judgeProgress());
	when(bad, verdict = IDLE)
}

inline read() {
	add(me.same, i, 1);
	add(me.sawEmpty, i, n[i].seal == EMPTY && losses < LOSSES);
	for (k : A .. C) { add(me.sawBare[k], i, isBare(i, k) && (losses < LOSSES)) };
#if TORN
	v[i].seal = n[i].seal; v[i].to = n[i].to; v[i].phase = n[i].phase; v[i].open = n[i].open; v[i].was = n[i].was; v[i].old = n[i].old
#endif
}

inline clearView() {
#if TORN
	eachNode(i) { v[i].seal = 0; v[i].to = 0; v[i].phase = 0; v[i].open = 0; v[i].was = 0; v[i].old = 0 };
#endif
	skip
}

inline report() {
	add(given, tos[me.cmd], 1);
	stop(who)
}

inline begin() {
	c = me.cmd;
	judge();
	clearView();
	if
	:: verdict == IDLE -> stop(who)
	:: else ->
		if
		:: kind == MOVE -> printf("operator %d begins the move from %c to %c\n", who, 'A' + from, 'A' + to)
		:: kind == UNDO -> printf("operator %d begins to undo the move from %c to %c\n", who, 'A' + to, 'A' + from)
		:: else -> printf("operator %d begins init --replace of %c\n", who, 'A' + to)
		fi;
		me.nodes = seen & ~stays & (kind == UNDO && verdict == FINISH -> closed : ~retired) | (verdict == CLOSE -> stays : stays & committed);
		me.pass = verdict; me.todo = me.nodes; me.same = me.same & me.nodes; me.sawEmpty = me.sawEmpty & me.nodes; keepBare(who, me.nodes);
		when(verdict == CLOSE, me.open = found; me.was = was; me.old = old);
		when(RUNS && me.nodes, runs++);
		when(!me.nodes && kind == UNDO && MISTAKES < 2, stop(who)); /* there was nothing to undo */
		when(me.pass != IDLE && !me.nodes, report())
	fi
}

/* Without the guard of a pass, the next one begins after its first write. */
#define hurries(pass) (pass == COMMIT && !has(commit_first) || pass == OPEN && !has(open_first))

inline write() {
	to = tos[me.cmd];
	a = (kinds[me.cmd] == RESEAL -> VOID : MOVING); b = (has(keep_old) -> me.open : 0) | one(to); c = COMMIT; was = me.was;
	if
	:: me.pass == CLOSE -> printf("operator %d closes node %d\n", who, i); b = me.open; c = CLOSE
	:: me.pass == COMMIT -> printf("operator %d commits node %d\n", who, i)
	:: me.pass == OPEN -> printf("operator %d opens node %d\n", who, i); a = IN_FORCE; b = 0; add(resting, i, LEASES && has(quarantine))
	:: me.pass == FINISH && in(i, members[to]) -> printf("operator %d finishes node %d\n", who, i); a = IN_FORCE; b = 0; c = FINISH; was = 0
	:: else -> printf("operator %d retires node %d\n", who, i); a = RETIRED; b = 0; c = FINISH; was = 0
	fi;
	put(who, a, to, c, b, was);
	me.sawEmpty = me.sawEmpty & ~one(i); keepBare(who, ~one(i)); me.todo = me.todo & ~one(i);
	if
	:: !me.nodes -> me.same = me.same & me.todo; when(!me.todo, stop(who))
	:: me.nodes && !me.todo && me.pass == FINISH -> report()
	:: me.nodes && (!me.todo || hurries(me.pass)) && me.pass != FINISH ->
		add(given, to, me.pass == OPEN && !has(report_last));
		me.pass = (me.pass == CLOSE && !has(commit) -> OPEN : me.pass + 1);
		when(me.pass != COMMIT, me.open = 0);
		me.todo = (me.pass == OPEN -> me.nodes & members[to] : me.nodes)
	:: else
	fi
}

#define leftOver(i, l) (n[i].seal == IN_FORCE && version[n[i].to] < version[l])

/* A server that is dead or retired is replaced without a command: clients get the list with another one in its place.
 * If that gives them the list, findReplaced sets b to the new server. */
inline findReplaced(list_) {
	a = dead; c = given; b = 0;
	eachNode(j) { add(a, j, n[j].phase == BY_HAND); add(c, n[j].to, n[j].phase == FINISH) };
	eachList(m) { when(in(m, c) && sameSeal(m, list_) && !(members[m] & ~members[list_] & ~a), b = b | members[list_] & ~members[m]) }
}

/* makeNextMove puts a move with a new version behind the commands of the history. */
inline makeNextMove(from_, to_) {
	kinds[commands] = MOVE; froms[commands] = from_; tos[commands] = NEXT;
	members[NEXT] = members[to_]; size[NEXT] = size[to_]; version[NEXT] = 3
}

/* The second claim: clients of some list can lock, or a command is accepted that ends so if nothing disturbs it. That is
 * a command of the history, or a move with a new version. Before it, one closed node may be retired by hand. */
inline seekWayOut() {
	stuck = true;
	eachList(l) {
		findReplaced(l);
		c = b || in(l, given);
		findBearers(a, l);
		b = b | a | dead;
		eachNode(j) { add(b, j, n[j].seal == EMPTY || leftOver(j, l)) };
		stuck = stuck && !(c && a && most(~dead, l) && !(members[l] & ~b))
	};
#if TORN
	eachNode(i) { read() };
#endif
	for (out : 0 .. NODES) {
		if
		:: stuck && (out == NODES || v[out].seal == VOID || v[out].seal == MOVING) ->
			when(out < NODES, seal0 = v[out].seal; phase0 = v[out].phase; v[out].seal = RETIRED; v[out].phase = BY_HAND);
			for (try : 0 .. commands + 8) {
				c = (try < commands -> try : commands);
				when(try >= commands, makeNextMove((try - commands) / 3, (try - commands) % 3));
				when(stuck && (try < commands || in(froms[c], given) && size[NEXT]), judge(); stuck = verdict == IDLE || (members[to] & ~dead) != stays)
			};
			when(out < NODES, v[out].seal = seal0; v[out].phase = phase0)
		:: else
		fi
	};
	makeNextMove(A, A);
	try = 0; out = 0; seal0 = 0; phase0 = 0;
	clearView();
	stop(who);
	when(stuck, printf("no list grants locks, and no command leads out\n"))
}

#define spares(l) (!in(mine, members[l]) || most(~(lost | one(mine)), l))
#define mayLose(fault) ((FAULTS & fault) && mine < NODES && losses < LOSSES && !in(mine, dead) && (MAJORITY || spares(A) && spares(B) && spares(C)))

inline lose(seal_, phase_) {
	losses++;
	lost = (losses < LOSSES -> lost | one(i) : 0);
	keys = keys & ~one(i);
	put(NOBODY, seal_, 0, phase_, 0, 0)
}

/* A client seals a node if it hears a witness, or hears all nodes and finds them empty. It need not hear the others. */
#define wants(l) (in(l, given) && in(mine, members[l] & ~dead) && (n[mine].seal == EMPTY || leftOver(mine, l)))

inline sealByClient(list_) {
	l = list_;
	findBearers(a, l);
	b = dead;
	eachNode(j) { add(b, j, n[j].seal != EMPTY) };
	when(a || !(b & members[l]), printf("a client of %c seals node %d\n", 'A' + l, i); add(resting, i, LEASES); put(NOBODY, IN_FORCE, l, 0, 0, 0))
}

inline acquire() {
	findBearers(a, mine);
	when(most(a & ~resting, mine), printf("a client of %c acquires the lock\n", 'A' + mine); held = true; keys = a & ~resting)
}

inline initA() {
	a = dead;
	eachNode(i) { add(a, i, n[i].seal != EMPTY) };
	when(!(a & members[A]), printf("init --force seals the nodes of A\n"); eachNode(i) { when(in(i, members[A]), put(NOBODY, IN_FORCE, A, 0, 0, 0)) })
}

inline setUp() {
	SETUP
	eachList(l) { size[l] = count(members[l]) };
	eachNode(i) { n[i].seal = (in(i, members[A]) -> IN_FORCE : EMPTY) };
	PAST
	makeNextMove(A, A)
}

#define dropsLiveNode(l) (size[l] == size[A] && (members[A] & ~members[l] & ~dead))
#define isSensible(c) (kinds[c] == RESEAL -> !dropsLiveNode(tos[c]) : in((kinds[c] == UNDO -> tos[c] : froms[c]), given))
#define mayBegin (mine < commands && me.pass == IDLE && (who == 0 || op[0].pass != IDLE) && (!RUNS || runs < RUNS) && (MISTAKES || isSensible(mine)))
#define ofCommand (members[froms[me.cmd]] | members[tos[me.cmd]])

#define quiet(possible, effect) step(possible, i = mine; effect; clearScratch())
#define checked(possible, effect) quiet(possible, effect; checkLists())
#define ofWorld (commands && who == 0)

active [OPERATORS * CHOICES] proctype world() {
end:	do
	:: quiet(_pid == 0 && !commands, setUp())
#if TORN
	:: step(mayBegin, me.cmd = mine; me.pass = READ; me.todo = ofCommand & ~dead)
	:: checked(me.pass == READ && in(mine, me.todo & ~dead),
		printf("operator %d reads node %d\n", who, i); read(); me.todo = me.todo & ~one(i); when(!me.todo, begin()))
#else
	:: checked(mayBegin, me.cmd = mine; eachNode(i) { when(in(i, ofCommand), read()) }; begin())
#endif
	:: checked(me.pass != READ && in(mine, me.todo & me.same & ~dead), write())
	:: step(mine == 0 && me.pass != IDLE && me.pass != READ, printf("operator %d is interrupted\n", who); stop(who))
#if WAY_OUT
	:: quiet(ofWorld && mine == 0 && op[0].pass == IDLE && op[1].pass == IDLE, seekWayOut())
#endif
	:: quiet(ofWorld && mayLose(FORGET) && n[mine].seal != EMPTY && n[mine].phase != BY_HAND, printf("node %d restarts empty\n", i); lose(EMPTY, 0))
#if FAULTS != FORGET
	:: quiet(ofWorld && mayLose(RETIRE) && in(mine, MORTAL) && n[mine].seal != RETIRED, printf("node %d is retired by hand\n", i); lose(RETIRED, BY_HAND))
	:: quiet(ofWorld && mayLose(DIE) && in(mine, MORTAL), printf("node %d dies\n", i); add(dead, i, 1); lose(EMPTY, 0))
	:: checked(ofWorld && mine <= C && !in(mine, given) && losses, findReplaced(mine); when(b, printf("clients get %c\n", 'A' + mine); add(given, mine, 1)))
#endif
	:: checked(ofWorld && wants(A), sealByClient(A))
	:: checked(ofWorld && wants(B), sealByClient(B))
	:: checked(ofWorld && wants(C), sealByClient(C))
#if LEASES
	:: checked(ofWorld && in(mine, given) && !held, acquire())
	:: step(_pid == 0 && (held || resting), printf("a quarantine passes\n"); held = false; keys = 0; resting = 0)
#endif
#if INIT
	:: checked(ofWorld && mine == 0, initA())
#endif
	od
}
