package redisconn

import (
	"crypto/fips140"
	"crypto/sha1" // #nosec G505 -- EVALSHA names scripts by their SHA-1
	_ "embed"
	"encoding/hex"
	"strings"
)

// script is a Lua script that nodes run, and the name by which EVALSHA calls it.
type script struct{ source, sha string }

// newScript names a script as Redis does. No secret hangs on the name, so a program that
// enforces FIPS 140 may have it, too.
func newScript(source string) (s script) {
	source = withoutComments(source)
	fips140.WithoutEnforcement(func() {
		sum := sha1.Sum([]byte(source)) // #nosec G401
		s = script{source: source, sha: hex.EncodeToString(sum[:])}
	})
	return s
}

// withoutComments returns Lua without its comments and indentation, which are half of its bytes. No script has two
// dashes in a string.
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
	//go:embed scripts/enlist.lua
	enlistSource string
	//go:embed scripts/passon.lua
	passOnSource string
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
	//go:embed scripts/acquire_fair.lua
	fairSource string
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
	//go:embed scripts/deletes.lua
	deletesSource string
	//go:embed scripts/look.lua
	lookSource string
	//go:embed scripts/record.lua
	recordSource string
)

// withNext is a release with wake.lua and next.lua where it says so: to make the
// functions of next.lua costs a release a tenth or more, and it needs them only where
// callers queue.
func withNext(source string) string {
	both := strings.NewReplacer("-- Here stands wake.lua.\n", wakeSource, "-- Here stands next.lua.\n", nextSource)
	return both.Replace(source)
}

// withShared is a script with shared.lua where it says so.
func withShared(source string) string {
	return strings.Replace(source, "-- Here stands shared.lua.\n", sharedSource, 1)
}

// The scripts are never written after they are made.
var (
	acquireScript = newScript(acquireSource)
	ticketScript  = newScript(ticketSource)
	extendScript  = newScript(extendSource)
	releaseScript = newScript(withNext(releaseSource))
	inspectScript = newScript(sharedSource + inspectSource)
	breakScript   = newScript(sharedSource + breakSource)
	sealScript    = newScript(sealSource)
	rightsScript  = newScript(rightsSource)
	peekScript    = newScript(peekSource)
	listsScript   = newScript(listsSource)
	enlistScript  = newScript(enlistSource)
	passOnScript  = newScript(passOnSource)
	fencedScript  = newScript(fencedSource)
	raiseScript   = newScript(raiseSource)
	deletesScript = newScript(deletesSource)
	lookScript    = newScript(lookSource)
	recordScript  = newScript(recordSource)
	idleScript    = newScript("return 0")

	acquireAllScript  = newScript(withShared(acquireAllSource))
	extendAllScript   = newScript(extendAllSource)
	releaseAllScript  = newScript(wakeSource + nextSource + releaseAllSource)
	raiseAllScript    = newScript(raiseAllSource)
	releaseManyScript = newScript(withNext(releaseManySource))

	fairScript  = newScript(wakeSource + nextSource + fairSource)
	leaveScript = newScript(wakeSource + nextSource + leaveSource)

	acquireSharedScript = newScript(sharedSource + acquireSharedSource)
	extendSharedScript  = newScript(sharedSource + extendSharedSource)
	releaseSharedScript = newScript(wakeSource + nextSource + sharedSource + releaseSharedSource)
	claimScript         = newScript(claimSource)
)
