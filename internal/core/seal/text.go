package seal

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file writes and parses the stored text of a seal. The package comment has the format.

const format = "v1"

// bucketPrefix precedes the number of votes in the seal of a Cluster's bucket.
const bucketPrefix = "c64/"

// Text returns the seal as it is stored on a node.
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

// Parse parses a seal. It returns false if text is not in this version's format. The text comes from a server and is
// not trusted.
func Parse(text string) (Seal, bool) {
	f := strings.Split(text, "|")
	if len(text) > 256 || len(f) != 7 || f[0] != format {
		return Seal{}, false
	}
	termed := strings.HasPrefix(f[5], "+") // ParseInt reads the plus as a sign

	// The database field of a Cluster is c64/votes. This step and the next leave a plain number in their field.
	votes := 0
	if text, ok := strings.CutPrefix(f[4], bucketPrefix); ok {
		n, err := strconv.ParseUint(text, 10, 16)
		if err != nil || n == 0 {
			return Seal{}, false
		}
		votes = int(n)
		f[4] = "0"
	}

	// After a move, the number of nodes is followed by @version.
	list := 0
	if n, version, ok := strings.Cut(f[2], "@"); ok {
		v, err := strconv.ParseUint(version, 10, 31)
		if err != nil || v == 0 {
			return Seal{}, false
		}
		f[2] = n
		list = int(v)
	}

	// The upper bound keeps milliseconds from overflowing a Duration.
	var num [4]int64
	for i := range num {
		n, err := strconv.ParseInt(f[2+i], 10, 64)
		if err != nil || n < 0 || n > time.Duration(1<<62).Milliseconds() {
			return Seal{}, false
		}
		num[i] = n
	}

	nodes := int(num[0])
	maxTTL := clock.Of(num[1], time.Millisecond)
	db := int(num[2])
	at := time.Duration(num[3]) * time.Millisecond
	return Seal{
		Spec: Spec{Mode: f[1], N: nodes, List: list, MaxTTL: maxTTL, DB: db, Votes: votes},
		At:   at, Replid: f[6], Termed: termed,
	}, true
}
