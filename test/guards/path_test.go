package guards_test

import (
	"bytes"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/mutant"
)

// This file keeps "A reviewer's path" in docs/design/safety.md true. A mutant has to lie in a file of the path unless
// offPath excuses it, and TestMutants accepts no such excuse for a mutant that it has seen give two holders.

// offPath are the mutants that lie outside the path, by what their scenarios end in.
var offPath = []mutant.Mutant{
	// A lock stays taken, or a key stays, although nobody holds it.
	"NoKill", "ShortDebts", "DroppedConn", "NoStamp", "IdleDebts", "ForgetsReleases", "IdleReleaser", "ExitInFailover", "ExitOwing",
	"SilentIsCalm", "UnlockAtQuorum", "LedgerStays", "RaceUnawaitedRelease",

	// A lease is lost, or a client gets none.
	"SlowRepair", "ColdLedger", "MisledForGood", "NoSpread", "NoRoomToSkip",
	"HastyBurial", "NobodyGoesOn", "AllGoOn", "FightsReservations",

	// A waiter is late, or out of turn.
	"NoPassOn", "ReadersPass", "ArrivalTicket", "NoLeave", "NoStandBack", "NoYield", "NoNotify",
	"InheritedNumber", "KeepsPlace", "HopelessFirst", "DepartedTurn", "AskerBehind", "NoPrune", "NoPoll", "FreshTicket",
	"EndlessGather", "NoGather", "StaysInLine",

	// A fencing token falls.
	"NoWriteBack", "LoneWriteBack", "AnyFence", "BlockStart", "CountersStay", "ShortCopy", "SlowClocks", "FarCopy", "EvictedCounterMoved",
	"NoSkip", "StillFloor",

	// A job runs twice in a row or not at all, or its crash pause is wrong.
	"UnjudgedRecord", "EarlierTick", "OutwaitedPeriod", "TickAhead", "UndoOnce", "UndoNeedsLock", "LateRecord", "BlindUndo",
	"UnseenRecord", "RecordEvicted", "EvictedUnlisted", "LeftEvicted", "ForgottenJob", "SpreadWaits",
	"StalePause", "OpenRecordKept", "AnyCrashMarker", "OrderlyLoss",
	"EvictableRecord", "MarkerEvicted", "SweepsLiveRecord", "GrowingDelay", "AnyZone", "OwnZone", "AnyTickZone",

	// Break fails to end a lease.
	"BreakRestored", "LedgerUnread",

	// A report or a warning is wrong.
	"OwnDeleteIsLoss", "ExpiryIsLoss", "AnyRepeatExcused", "RestartExcused", "BareLossWaits", "SilenceSaysNo",

	// A server is burdened, or a call or Close misbehaves.
	"KillsStrangers", "SealAtOnce", "RaceIdlePipeline", "RaceUnqueuedLease", "RaceLockedBackoff",
}

// showsTwoHolders matches the violations that are two holders, or a vote that must not count.
var showsTwoHolders = regexp.MustCompile(`two hold|second holder|another holds the name|gave .*away|gave (it to|a newcomer)|two lists grant|` +
	`two leases|held x together|a (reader|writer) (beside|and) a|had a vote|voted`)

// pathPart is one table of the path.
type pathPart struct {
	maxLines int
	files    []string // from the root of the module
}

// readPath returns the parts of the path.
func readPath(t *testing.T) (parts []pathPart) {
	t.Helper()
	page, err := os.ReadFile("../../docs/design/safety.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## A reviewer's path\n")
	section, _, _ = strings.Cut(section, "\n## ")

	limit := regexp.MustCompile(`^.*at most ([\d ]+) lines\n`)
	file := regexp.MustCompile("`([\\w/]+\\.(?:go|lua))`")
	for _, text := range strings.Split(section, "\n### ")[1:] {
		require.Regexp(t, limit, text)
		maxLines, err := strconv.Atoi(strings.ReplaceAll(limit.FindStringSubmatch(text)[1], " ", ""))
		require.NoError(t, err)

		part := pathPart{maxLines: maxLines}
		for _, m := range file.FindAllStringSubmatch(text, -1) {
			name := m[1]
			if strings.Contains(name, "/") {
				name = path.Join("internal/core", name)
			}
			part.files = append(part.files, name)
		}
		parts = append(parts, part)
	}

	require.NotEmpty(t, parts)
	return parts
}

func filesOnPath(t *testing.T) (files []string) {
	t.Helper()
	for _, part := range readPath(t) {
		files = append(files, part.files...)
	}
	return files
}

func TestReviewersPath_HasEveryMutantThatIsNotExcused(t *testing.T) {
	files := filesOnPath(t)
	sites, err := mutant.Sites("../..")
	require.NoError(t, err)

	var outside []mutant.Mutant
	for _, site := range sites {
		file, _, _ := strings.Cut(site.Place, ":")
		if !slices.Contains(files, file) && !slices.Contains(outside, site.Mutant) {
			outside = append(outside, site.Mutant)
		}
	}

	require.ElementsMatch(t, offPath, outside, "list the guard's file in safety.md, or if no second holder follows without it, its mutant in offPath")
}

func TestReviewersPath_HasEveryFileOfTrustThatDecidesAVote(t *testing.T) {
	files := filesOnPath(t)
	all, err := filepath.Glob("../../internal/core/trust/*.go")
	require.NoError(t, err)

	var outside []string
	for _, file := range all {
		name := filepath.Base(file)
		if !strings.HasSuffix(name, "_test.go") && !slices.Contains(files, "internal/core/trust/"+name) {
			outside = append(outside, name)
		}
	}

	require.ElementsMatch(t, []string{"notice.go", "reason.go", "survey.go", "wants.go"}, outside)
}

func TestReviewersPath_IsNoLongerThanItSays(t *testing.T) {
	for i, part := range readPath(t) {
		lines := 0
		for _, file := range part.files {
			text, err := os.ReadFile(filepath.Join("../..", file))
			require.NoError(t, err)
			lines += bytes.Count(text, []byte("\n"))
		}

		t.Logf("part %d has %d lines in %d files", i+1, lines, len(part.files))
		require.LessOrEqual(t, lines, part.maxLines, "part %d: move out of its files what exclusion does not depend on", i+1)
	}
}
