package sweep

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// ifMine is a script that can delete, and byHash a request for it.
const ifMine = "redis.call('DEL',KEYS[1])"

var byHash = "evalsha " + hashOf(ifMine) + " 1 job"

func TestRefusedRelease_IsToldFromAKeyThatIsKeptOnPurpose(t *testing.T) {
	requests := strings.NewReplacer("FREE", "eval "+ifMine+" 1 job", "HASH", byHash)
	for name, c := range map[string]struct {
		events    string
		isRefused bool
	}{
		"the wrong token":                     {"set job, -, -, FREE!, set job!", true},
		"the wrong key":                       {"set job, -, -, del my-job!, set job!", true},
		"a script that fails":                 {"set job, -, -, FREE?, set job!", true},
		"a renewal after the last line":       {"set job, -, push job, -, push job, FREE!, set job!", true},
		"an earlier clean-up":                 {"set job!, FREE!, set job, -, -, FREE!, set job!", true},
		"a release that works":                {"set job, -, -, FREE, set job", false},
		"a release that works after NOSCRIPT": {"set job, -, -, HASH?, FREE, set job", false},
		"a release whose 0 means success":     {"set job, -, -, FREE!, set job", false},
		"an acquire whose nil means success":  {"eval take 1 job!, -, -, FREE!, eval take 1 job", true},
		"a grant before a further step":       {"set job, incr job, -, -, FREE!, set job", false},
		"a refusal after a first step":        {"incr job, set job, -, incr job, set job!, -, -, -, -, FREE!, incr job, set job!", true},
		"an acquire whose answers look alike": {"eval take 1 job, -, eval take 1 job, -, -, -, FREE!, eval take 1 job", false},
		"a cool-down and a side key":          {"set job, -, push job, -, push job, del my-job!, set job!", false},
		"a kept key and a side key":           {"set job, -, -, del job:cancel!, set job!", false},
		"a release that is not over":          {"set job, -, -, FREE!", false},
		"no release":                          {"set job, -, -, set job!, set job!", false},
		"no release, but a clean-up":          {"set job, -, -, set job!, FREE!, set job!", false},
		"a release that sets a TTL":           {"set job, -, -, eval expire 1 job!, set job!", false},
		"a script that deletes or sets a TTL": {"set job, -, -, eval " + ifMine + "call('pexpire') 1 job!, set job!", false},
		"an acquire that can delete":          {"FREE, -, -, FREE!, FREE!", false},
		"a check that can delete":             {"set job, -, FREE!, -, FREE!, set job!", false},
		"the deletion of another key":         {"set job, -, -, del other!, set job!", false},
	} {
		recording := recordingOf(requests.Replace(c.events), 1)

		require.Equal(t, c.isRefused, recording.HasRefusedRelease(1, nil), name)
		require.False(t, recording.HasRefusedRelease(0, nil), "%s: that server got no request", name)
	}
}

func TestRefusedRelease_NeedsTheTextOfItsScript(t *testing.T) {
	recording := recordingOf("set job, -, -, "+byHash+"!, set job!", 0)
	ofRival := recordingOf("script load "+ifMine, 0).Requests

	require.False(t, recording.HasRefusedRelease(0, nil))
	require.True(t, recording.HasRefusedRelease(0, ofRival))
}

func TestRefusedRelease_IsNoneIfARivalMayHaveTheLock(t *testing.T) {
	recording := recordingOf("set job, -, -, del job!, set job!", 0)
	for answer, isRefused := range map[Answer]bool{Negative: true, Positive: false, Unknown: false} {
		ofRival := []Request{{At: recording.Last, Commands: []wire.Command{{"set", "job"}}, Answer: answer}}

		require.Equal(t, isRefused, recording.HasRefusedRelease(0, ofRival), answer)
	}
}

func TestRefusedRelease_RestsOnTheReply(t *testing.T) {
	for reply, isRefused := range map[string]bool{
		":0\r\n": true, ":-1\r\n": true, "$-1\r\n": true, "_\r\n": true, "#f\r\n": true, "-ERR\r\n": true,
		":1\r\n": false, "+OK\r\n": false, "$1\r\n0\r\n": false, "*1\r\n:0\r\n": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			recorder := &Recorder{Stamp: func() (time.Duration, int64) { return 0, 0 }}

			send(t, recorder.Gate(0), "del job", reply)

			require.Equal(t, isRefused, recorder.Requests()[0].Answer == Negative, reply)
		})
	}
}
