package redisconn

import "github.com/redlock-go/redlock/internal/core/scripts"

// The scripts of the operations of package backend.
var (
	acquireScript       = scripts.Load("acquire")
	acquireAllScript    = scripts.Load("acquire_all")
	allInTurnScript     = scripts.Load("acquire_all_in_turn")
	fencedScript        = scripts.Load("acquire_fenced")
	fencedInTurnScript  = scripts.Load("acquire_fenced_in_turn")
	acquireInTurnScript = scripts.Load("acquire_in_turn")
	acquireSharedScript = scripts.Load("acquire_shared")
	claimScript         = scripts.Load("claim")
	extendScript        = scripts.Load("extend")
	extendAllScript     = scripts.Load("extend_all")
	extendSharedScript  = scripts.Load("extend_shared")
	idleScript          = scripts.Load("idle")
	leaveScript         = scripts.Load("leave")
	listsScript         = scripts.Load("lists")
	lookScript          = scripts.Load("look")
	notifyScript        = scripts.Load("notify")
	raiseScript         = scripts.Load("raise")
	raiseAllScript      = scripts.Load("raise_all")
	readScript          = scripts.Load("read")
	registerScript      = scripts.Load("register")
	releaseScript       = scripts.Load("release")
	releaseAllScript    = scripts.Load("release_all")
	releaseManyScript   = scripts.Load("release_many")
	releaseSharedScript = scripts.Load("release_shared")
	sealScript          = scripts.Load("seal")
	ticketScript        = scripts.Load("ticket")
	yieldScript         = scripts.Load("yield")
)
