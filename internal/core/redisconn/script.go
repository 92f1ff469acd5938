package redisconn

import (
	"crypto/fips140"
	"crypto/sha1" // #nosec G505 -- EVALSHA names scripts by their SHA-1
	_ "embed"
	"encoding/hex"
	"strings"
)

// script is a Lua script, with the SHA-1 by which EVALSHA calls it.
type script struct{ source, sha string }

// newScript strips the comments from source, and computes its SHA-1 as Redis does. The hash is only an identifier and
// protects nothing, so it is also computed in programs that enforce FIPS 140.
func newScript(source string) (s script) {
	source = withoutComments(source)
	fips140.WithoutEnforcement(func() {
		sum := sha1.Sum([]byte(source)) // #nosec G401
		s = script{source: source, sha: hex.EncodeToString(sum[:])}
	})
	return s
}

// withoutComments removes the comments and indentation from Lua source, which are half of its bytes. It relies on no
// script having "--" in a string.
func withoutComments(source string) string {
	var code strings.Builder
	for line := range strings.Lines(source) {
		line, _, _ = strings.Cut(line, "--")
		if line = strings.TrimSpace(line); line != "" {
			code.WriteString(line + "\n")
		}
	}
	return code.String()
}

var (
	//go:embed scripts/acquire.lua
	acquireSource string
	//go:embed scripts/ticket.lua
	ticketSource string
	//go:embed scripts/extend.lua
	extendSource string
	//go:embed scripts/release.lua
	releaseSource string
	//go:embed scripts/inspect.lua
	inspectSource string
	//go:embed scripts/break.lua
	breakSource string
	//go:embed scripts/seal.lua
	sealSource string
	//go:embed scripts/rights.lua
	rightsSource string
	//go:embed scripts/peek.lua
	peekSource string
	//go:embed scripts/acquire_fenced.lua
	fencedSource string
	//go:embed scripts/acquire_all.lua
	acquireAllSource string
	//go:embed scripts/extend_all.lua
	extendAllSource string
	//go:embed scripts/release_all.lua
	releaseAllSource string
	//go:embed scripts/raise_all.lua
	raiseAllSource string
	//go:embed scripts/wake.lua
	wakeSource string
	//go:embed scripts/next.lua
	nextSource string
	//go:embed scripts/queue.lua
	queueSource string
	//go:embed scripts/rouse.lua
	rouseSource string
	//go:embed scripts/sight.lua
	sightSource string
	//go:embed scripts/pass.lua
	passSource string
	//go:embed scripts/turn.lua
	turnSource string
	//go:embed scripts/register.lua
	registerSource string
	//go:embed scripts/read.lua
	readSource string
	//go:embed scripts/yield.lua
	yieldSource string
	//go:embed scripts/notify.lua
	notifySource string
	//go:embed scripts/leave.lua
	leaveSource string
	//go:embed scripts/shared.lua
	sharedSource string
	//go:embed scripts/acquire_shared.lua
	acquireSharedSource string
	//go:embed scripts/extend_shared.lua
	extendSharedSource string
	//go:embed scripts/release_shared.lua
	releaseSharedSource string
	//go:embed scripts/claim.lua
	claimSource string
	//go:embed scripts/release_many.lua
	releaseManySource string
	//go:embed scripts/lists.lua
	listsSource string
	//go:embed scripts/raise.lua
	raiseSource string
	//go:embed scripts/look.lua
	lookSource string
	//go:embed scripts/record.lua
	recordSource string
)

// nextWithDeps is next.lua with its dependencies.
var nextWithDeps = wakeSource + queueSource + rouseSource + nextSource

// withIncludes replaces each include marker in source with the file that it names. Defining the included functions
// slows a release by a tenth or more, so the markers come after the point where a call without waiters returns.
func withIncludes(source string) string {
	return strings.NewReplacer(
		"-- include next.lua\n", nextWithDeps,
		"-- include queue.lua\n", queueSource,
		"-- include rouse.lua\n", rouseSource,
		"-- include sight.lua\n", sightSource,
	).Replace(source)
}

// inTurn returns an acquire script prefixed with turn.lua, which makes it respect the queue.
func inTurn(acquire string) string { return withIncludes(sharedSource + turnSource + acquire) }

// The scripts are read-only after initialization.
var (
	acquireScript = newScript(acquireSource)
	ticketScript  = newScript(ticketSource)
	extendScript  = newScript(extendSource)
	releaseScript = newScript(withIncludes(releaseSource))
	inspectScript = newScript(sharedSource + inspectSource)
	breakScript   = newScript(sharedSource + breakSource)
	sealScript    = newScript(sealSource)
	rightsScript  = newScript(rightsSource)
	peekScript    = newScript(peekSource)
	listsScript   = newScript(listsSource)
	fencedScript  = newScript(fencedSource)
	raiseScript   = newScript(raiseSource)
	lookScript    = newScript(lookSource)
	recordScript  = newScript(recordSource)
	idleScript    = newScript("return 0")

	acquireAllScript  = newScript(withIncludes(acquireAllSource))
	extendAllScript   = newScript(extendAllSource)
	releaseAllScript  = newScript(nextWithDeps + releaseAllSource)
	raiseAllScript    = newScript(raiseAllSource)
	releaseManyScript = newScript(withIncludes(releaseManySource))

	acquireInTurnScript = newScript(inTurn(acquireSource))
	fencedInTurnScript  = newScript(inTurn(fencedSource))
	allInTurnScript     = newScript(inTurn(acquireAllSource))

	registerScript = newScript(wakeSource + queueSource + rouseSource + sightSource + passSource + registerSource)
	leaveScript    = newScript(wakeSource + queueSource + rouseSource + sightSource + passSource + leaveSource)
	yieldScript    = newScript(queueSource + yieldSource)
	notifyScript   = newScript(withIncludes(notifySource))
	readScript     = newScript(sightSource + readSource)

	acquireSharedScript = newScript(inTurn(acquireSharedSource))
	extendSharedScript  = newScript(sharedSource + extendSharedSource)
	releaseSharedScript = newScript(sharedSource + withIncludes(releaseSharedSource))
	claimScript         = newScript(claimSource)
)
