package chaos

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dialogue is a client and a server that has the key "job", or not.
type dialogue struct {
	hasKey bool
	lines  int64
}

var jobKeys = lockKeys{{name: "job"}}

// play returns the first place that the spotter finds. A step is "-" for a line of the log, "ping", or a command for the
// key. That ends in + if it sets the key, in ! if it removes it, and in ? if it gets an error.
func (d *dialogue) play(t *testing.T, s spotter, steps string) string {
	t.Helper()
	for i, step := range strings.Fields(steps) {
		if step == "-" {
			d.lines++
			continue
		}
		command := strings.TrimRight(step, "+!?")
		request, reply := fmt.Sprintf("*3\r\n$%d\r\n%s\r\n$3\r\njob\r\n$1\r\n%d\r\n", len(command), command, i%10), "+OK"
		if step == "ping" {
			request = "*1\r\n$4\r\nping\r\n"
		}
		if place := s.spotRequest(t.Context(), []byte(request)); place != "" {
			return place
		}
		switch step[len(step)-1] {
		case '+':
			d.hasKey = true
		case '!':
			d.hasKey = false
		case '?':
			reply = "-NOSCRIPT"
		}
		if place := s.spotReply(t.Context(), []byte(reply)); place != "" {
			return place
		}
	}
	return ""
}

func TestATrapFindsTheGapOfAnAcquire(t *testing.T) {
	for _, c := range []struct {
		fault       Kind
		steps, want string
	}{
		{KillClient, "get del! setnx+ ping pexpire", "between SETNX and PEXPIRE"},
		{KillClient, "del! publish setnx+ pexpire", "between SETNX and PEXPIRE"},
		{KillClient, "del! exists set+ - eval", ""},
		{HoldRequest, "del! exists set+", "between EXISTS and SET"},
		{HoldRequest, "eval get - del! set+ - eval get", ""},
		{HoldReply, "eval - del! ping exists set+", "at the reply to SET"},
		{HoldReply, "eval - eval", ""},
	} {
		d := &dialogue{hasKey: true}
		s := &acquireSpotter{fault: c.fault, keys: jobKeys, isFree: func(context.Context) bool { return !d.hasKey }, logSize: func() int64 { return d.lines }, onBegin: func() {}}
		require.Equal(t, c.want, d.play(t, s, c.steps), c.steps)
	}
}

func TestATrapLearnsWhichRequestReleases(t *testing.T) {
	for _, c := range []struct{ first, second, want string }{
		{"eval get exists del! set+", "eval get set get del!", "DEL"},
		{"evalsha? ping evalsha! set", "pexpire evalsha!", "EVALSHA"},
		{"evalsha? eval get unlink!", "evalsha get unlink!", "UNLINK"},
		{"eval set get set", "eval set", ""},
	} {
		d, release := &dialogue{hasKey: true}, &releaseSpotter{keys: jobKeys}
		study := &releaseStudy{keys: jobKeys, isHeld: func(context.Context) bool { return d.hasKey }, onLearn: func(form string) { release.form = form }}
		require.Empty(t, d.play(t, study, c.first))
		if place := d.play(t, release, c.second); c.want == "" {
			require.Empty(t, place)
		} else {
			require.Equal(t, "before the "+c.want+" that removes the key", place)
		}
	}
}

func TestAScriptAndItsHashHaveOneForm(t *testing.T) {
	form := func(words ...string) string {
		request := fmt.Sprintf("*1\r\n$4\r\nping\r\n*%d\r\n", len(words))
		for _, word := range words {
			request += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
		}
		return formOf([]byte(request), jobKeys)
	}
	const hash = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db" // of "return 1"
	require.Equal(t, form("evalsha", hash, "1", "job", "a"), form("EVAL", "return 1", "1", "job", "b", "c"))
	require.NotEqual(t, form("evalsha", hash, "1", "job"), form("eval", "return 2", "1", "job"))
	require.NotEmpty(t, form("eval", "return 'job'", "0"))
}
