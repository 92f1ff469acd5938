package sweep

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// recordingOf reads events between commas: "-" is a line of the first hold, "=" one of the second, and all else a request
// to each server. "+" joins the commands of a pipeline, a final "?" is an error, and a final "!" another negative answer. The
// keys are "job" and "other".
func recordingOf(events string, servers ...int) Recording {
	r := Recording{Lock: "job", Keys: []string{"job"}, FirstKey: func(c wire.Command) int {
		return max(0, slices.IndexFunc(c, func(word string) bool { return word == "job" || word == "other" }))
	}}

	var logged int64
	for i, event := range strings.Split(events, ", ") {
		at := time.Duration(i+1) * time.Second
		switch event {
		case "-":
			if logged == 0 {
				r.First = at
			}
			r.Last = at
			logged++
		case "=":
			r.Next = at
		default:
			event, failed := strings.CutSuffix(event, "?")
			event, refused := strings.CutSuffix(event, "!")
			request := Request{At: at, Logged: logged, Failed: failed, Answer: Positive}
			if failed || refused {
				request.Answer = Negative
			}
			for command := range strings.SplitSeq(event, "+") {
				request.Commands = append(request.Commands, strings.Fields(command))
			}
			for _, request.Server = range servers {
				r.Requests = append(r.Requests, request)
			}
		}
	}
	return r
}

func namesOf(places []Place) string {
	var names []string
	for _, place := range places {
		names = append(names, place.String())
	}
	return strings.Join(names, ", ")
}

// Find assigns the recorded requests to the acquire, the renewal and the release, and offers a place for a fault before each
// distinct one. A pipeline counts as one request, and so does a script with its hash.
func TestEachDistinctRequestIsAPlace(t *testing.T) {
	const hash = "86f7e437faa5a7fce15d1ddcb9eaeaea377667b8" // of the script "a"

	for name, c := range map[string]struct{ events, acquire, renewal, release string }{
		"commands that no server knows": {
			"hello, take job t, count other, stamp job t, -, peek job, push job, -, peek job, push job, -, drop job, take job u, count other, stamp job u, =, late job",
			"before the TAKE, between TAKE and COUNT, between COUNT and STAMP", "before the PEEK, between PEEK and PUSH", "before the DROP",
		},
		"a request that comes twice": {
			"get job, set job t, get job, -, -, get job, del job, get job, set job u, get job, =",
			"before the GET, between GET and SET, between SET and GET #2", "", "before the GET, before the DEL",
		},
		"a pipeline":                    {"multi+setnx job t+expire job 1+exec, -, -", "before the SETNX", "", ""},
		"a renewal after the last line": {"set job, -, push job, -, push job, del job", "before the SET", "before the PUSH", "before the DEL"},
		"a release like a renewal":      {"set job, -, push job 9, -, push job 0", "before the SET", "before the PUSH", "before the PUSH"},
		"a script, and later its hash": {
			"eval a 1 job, -, -, eval b 1 job, evalsha " + hash + " 1 job, =", "before the EVAL", "", "before the EVAL",
		},
		"one script that the server does not know yet": {
			"evalsha " + hash + " 1 job?, eval a 1 job, -, -, evalsha " + hash + " 1 job, evalsha " + hash + " 1 job, =", "before the EVAL", "", "before the EVALSHA",
		},
		"a line of the work between NOSCRIPT and the script": {
			"set job, -, evalsha " + hash + " 1 job?, -, eval a 1 job, -, del job", "before the SET", "before the EVAL", "before the DEL",
		},
		"a name that is no text": {"\x1b[2J job, -, -", "before the request", "", ""},
	} {
		plan := Find(recordingOf(c.events, 2))
		for operation, want := range map[Operation]string{Acquire: c.acquire, Renewal: c.renewal, Release: c.release} {
			places, _ := plan.Choose(operation, []Moment{BeforeRequest}, 9)
			require.Equal(t, want, namesOf(places), "%s: %s", name, operation)
		}
	}
}

func TestATakeoverAddsOnlyItsOwnRequests(t *testing.T) {
	plan := Find(recordingOf("setnx job 1, -, -, del job", 0))
	plan.AddTakeover(Find(recordingOf("setnx job 2, getset job 2, -, -, get job", 0)))

	places, _ := plan.Choose(Acquire, []Moment{BeforeRequest}, 9)
	require.Equal(t, "before the SETNX, between SETNX and GETSET after a holder's crash", namesOf(places))
	places, _ = plan.Choose(Release, []Moment{BeforeRequest}, 9)
	require.Equal(t, "before the DEL", namesOf(places))
}

func TestCoverage_NamesThePlacesThatAreLeftOut(t *testing.T) {
	plan := Find(recordingOf("set job, -, ping, incr other, -, ping, push job, -", 0))
	places, coverage := plan.Choose(Renewal, []Moment{InWork, BeforeRequest, AtReply}, 1)
	require.Equal(t, "between two steps of the work, before the PUSH, at the reply to PUSH", namesOf(places))

	coverage.Tried = []string{"here", "there"}
	require.Equal(t, "tried 2 places: here, there; left out: PING (no key of the lock is named); "+
		"left out: before the INCR, at the reply to INCR (past the limit of 1 requests)", coverage.String())
}

func TestTheLimitKeepsEachRequestOfTheLock(t *testing.T) {
	plan := Find(recordingOf("hget other jobs, get job, get job, set job, -", 0))
	places, _ := plan.Choose(Acquire, []Moment{AtReply}, 2)
	require.Equal(t, "at the reply to GET, at the reply to SET", namesOf(places))
}
