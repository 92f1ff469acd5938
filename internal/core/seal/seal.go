package seal

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The modes of a seal. The last three count for nobody.
const (
	Strict     = "strict"
	BestEffort = "best-effort"
	Void       = "void" // closed by Reseal
	// Moving is closed by Reconfigure or its undo. Its N and list version are those of the list that is to be opened.
	Moving  = "moving"
	Retired = "retired" // the node left its list
)

// Test is the mode of clients that need no seal and write none. It stands on no node.
const Test = "unsafe-test"

const format = "v1"

// MinTTL is the shortest that a lease may have.
const MinTTL = 10 * time.Millisecond

// Spec is the part of a seal that every client of a deployment shares.
type Spec struct {
	Mode   string
	N      int
	List   int // the list's version
	MaxTTL time.Duration
	DB     int
	Votes  int // of the Cluster, 0 for a server of its own
}

func (s Spec) String() string {
	list := ""
	if s.List > 0 {
		list = fmt.Sprintf(" (list version %d)", s.List)
	}
	if s.Votes > 0 {
		return fmt.Sprintf("%s, N=%d%s, max TTL %v, %d votes of one Cluster", s.Mode, s.N, list, s.MaxTTL, s.Votes)
	}
	return fmt.Sprintf("%s, N=%d%s, max TTL %v, db %d", s.Mode, s.N, list, s.MaxTTL, s.DB)
}

// IsInForce reports whether the seal counts for the clients that have its settings.
func (s Spec) IsInForce() bool { return s.Mode == Strict || s.Mode == BestEffort }

// Text is the seal as it stands on a node.
func (s Spec) Text(at time.Duration, replid string) string {
	db := strconv.Itoa(s.DB)
	if s.Votes > 0 {
		db = bucketPrefix + strconv.Itoa(s.Votes)
	}
	list := strconv.Itoa(s.N)
	if s.List > 0 {
		list += "@" + strconv.Itoa(s.List)
	}
	return fmt.Sprintf("%s|%s|%s|%d|%s|%d|%s",
		format, s.Mode, list, s.MaxTTL.Milliseconds(), db, at.Milliseconds(), replid)
}

// Seal is a seal that was read.
type Seal struct {
	Spec
	At     time.Duration // wall time since the epoch, 0 from Init
	Replid string
	Termed bool // a term was written with it
}

// Parse reads a seal; false for anything that this version does not write.
// The text comes from a server and is not trusted.
func Parse(text string) (Seal, bool) {
	f := strings.Split(text, "|")
	if len(text) > 256 || len(f) != 7 || f[0] != format {
		return Seal{}, false
	}
	termed := strings.HasPrefix(f[5], "+")
	votes := 0
	if text, ok := strings.CutPrefix(f[4], bucketPrefix); ok {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil || n == 0 {
			return Seal{}, false
		}
		votes, f[4] = int(n), "0"
	}
	list := 0
	if n, version, ok := strings.Cut(f[2], "@"); ok {
		v, err := strconv.ParseUint(version, 10, 31)
		if err != nil || v == 0 {
			return Seal{}, false
		}
		f[2], list = n, int(v)
	}
	var num [4]int64
	for i := range num {
		n, err := strconv.ParseInt(f[2+i], 10, 64)
		if err != nil || n < 0 || n > time.Duration(1<<62).Milliseconds() {
			return Seal{}, false
		}
		num[i] = n
	}
	return Seal{
		Spec: Spec{
			Mode: f[1], N: int(num[0]), List: list, MaxTTL: time.Duration(num[1]) * time.Millisecond, DB: int(num[2]), Votes: votes,
		},
		At: time.Duration(num[3]) * time.Millisecond, Replid: f[6], Termed: termed,
	}, true
}

// Kind is what a seal means to us.
type Kind uint8

// The kinds of seals.
const (
	Missing Kind = iota
	Stale        // ours, from before a restart or promotion
	Ours
	Foreign // another deployment's: never overwritten, whatever its replid
)

// Kind tells what the text on a node means to a client of spec, when the node
// shows the given replid.
func (s Spec) Kind(text, replid string) (Kind, Seal) {
	if text == "" {
		return Missing, Seal{}
	}
	got, ok := Parse(text)
	switch {
	case !ok || got.Spec != s:
		return Foreign, got
	case got.Replid != replid:
		return Stale, got
	}
	return Ours, got
}

// Corrects says that a seal is another one with an earlier time: its time was wrong, or is
// past for everybody.
func (s Seal) Corrects(text string) bool {
	was, ok := Parse(text)
	return ok && was.Spec == s.Spec && was.Replid == s.Replid && s.At <= was.At
}

// IsLeftOver says that a seal is one that this list's nodes bore before: of an older list,
// or with another max TTL. A node comes back with it from an old snapshot, and costs its
// own vote: the list's nodes are the same, so whoever it counts for has no majority.
// After another N that is not so.
func (s Seal) IsLeftOver(want Spec) bool {
	return s.IsInForce() && s.Votes == want.Votes && s.DB == want.DB &&
		(s.List < want.List || s.List == want.List && s.N == want.N)
}

// Describe is the seal for an error message.
func (s Seal) Describe(text string) string {
	switch s.Mode {
	case Void:
		return "a closed seal (a Reseal was begun and not finished)"
	case Moving:
		return fmt.Sprintf("a closed seal (a Reconfigure to N=%d, list version %d, was begun and not finished)", s.N, s.List)
	case Retired:
		return "a closed seal (the node was retired from its list)"
	case "":
		return fmt.Sprintf("a seal that this version does not know (%.80q)", text)
	}
	return s.String()
}

// Advice says what a client of want does about the seal of another setting. It names Reseal only for what that may change.
func (s Seal) Advice(want Spec) string {
	switch {
	case s.Mode == Moving:
		return "repeat the change until it succeeds, or revert it with --undo and the old list's --list-version (redlock reconfigure)"
	case s.Mode == Void:
		return "repeat the change until it succeeds, or run it with the old nodes and settings (redlock init --replace)"
	case s.Mode == Retired:
		return "take the node off the list, or give this client the current list"
	case s.Mode == "":
		return "a newer version wrote it: upgrade this client to the version that the other clients run"
	case s.List > want.List:
		return "this client's list of nodes is out of date: give it the current list and its version (WithListVersion, --list-version)"
	case s.List < want.List:
		return "the deployment has not been moved to this client's list version: give the client the current version, or move the deployment first (redlock reconfigure)"
	case s.N > want.N && s.Votes == want.Votes:
		return "give this client all nodes of the current list; init cannot remove nodes, so to use fewer, move the deployment (redlock reconfigure)"
	}
	return "give all clients the same settings, or change the deployment with Reseal (redlock init --replace)"
}

// QuarantineAfter returns how long a node has to abstain that cannot know the leases under this seal. left is the
// quarantine that still stands beside it, which may be for longer leases of a setting before. lag is how long a master
// that was replaced may go on granting. Every quarantine that is written beside another node's seal comes from here.
func (s Seal) QuarantineAfter(left, lag time.Duration) time.Duration {
	if s.Mode == Moving { // its max TTL covers the lag of both lists
		lag = 0
	}
	return max(Quarantine(s.MaxTTL)+lag, left)
}

// Quarantine is Q: how long a node abstains that may have forgotten leases
// of up to MaxTTL. Every key that it lost has expired by
// then, also on clocks that drift, and whole seconds of rounding are in it.
func Quarantine(maxTTL time.Duration) time.Duration {
	return maxTTL + maxTTL/100 + 2*time.Second
}

// bucketPrefix stands in the seal of a bucket, before the number of votes.
const bucketPrefix = "c64/"
