package sweep

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// Operation is the part of a hold to which a request belongs. Only the work log tells the parts apart.
type Operation string

// The operations.
const (
	Acquire Operation = "acquire" // before the hold's first line
	Renewal Operation = "renewal" // between its lines
	Release Operation = "release" // after its last line
)

// Moment is how far a request has come when its process is stopped.
type Moment int

// The moments.
const (
	BeforeRequest Moment = iota // it is sent, and the server does not have it yet
	AtReply                     // the server has executed it, and the process does not know yet
	InWork                      // it is not sent yet: the process is between two steps of its work
	InFailure                   // it is sent, and a [Failure] meets it
)

// Place is where a process is stopped, or its request fails.
type Place struct {
	Operation  Operation
	Moment     Moment
	AfterCrash bool          // the request is sent only if the last holder has died
	Due        time.Duration // how long after the hold's first line the request was seen; 0 in an acquire
	Server     int           // one that got the request

	form    form
	nth     int    // the request's number among those of its form to one server, from 1
	servers int    // how many servers got a request of that form
	command string // the command's name, with a number if an earlier place has the same
	follows string // the command before it in the same operation, or ""

	nthOfAnyScript int // nth, if scripts are not told apart; see WithAnyScript
	nthRepeat      int // nth, if the servers know all scripts, and text and hash are not told apart
}

// WithAnyScript returns the place for a lock that writes its token into the text of a script, which then never comes again.
func (p Place) WithAnyScript() Place {
	p.form = p.form.withAnyScript()
	p.nth = p.nthOfAnyScript
	p.nthRepeat = p.nthOfAnyScript
	return p
}

// countIn returns how many of the commands are like the place's.
func (p Place) countIn(commands ...wire.Command) int {
	if p.Moment == InFailure {
		return countOf(commands, p.form.isRepeatedBy)
	}
	return countOf(commands, p.form.matches)
}

// number returns which of the requests that countIn counts is that of the place, from 1.
func (p Place) number() int {
	if p.Moment == InFailure {
		return p.nthRepeat
	}
	return p.nth
}

// IsOnSeveralServers reports whether more than one server got the request.
func (p Place) IsOnSeveralServers() bool { return p.servers > 1 }

// String names the place for the reader of a result.
func (p Place) String() string {
	var text string
	switch {
	case p.Moment == InWork:
		text = "between two steps of the work"
	case p.Moment == AtReply:
		text = "at the reply to " + p.command
	case p.Moment == InFailure:
		text = "at the " + p.command
	case p.follows == "", p.Operation == Release:
		text = "before the " + p.command
	default:
		text = fmt.Sprintf("between %s and %s", p.follows, p.command)
	}

	if p.AfterCrash {
		text += " after a holder's crash"
	}
	return text
}

// form is what a request has in common with the same request of another copy, whose tokens and key prefix differ.
type form struct {
	head      wire.Command // the words before the first key, which tell one script from another
	words     int
	lock      string
	namesLock bool // tells the lock's GET from that of a cache
}

func formOf(c wire.Command, firstKey int, lock string) form {
	return form{head: c[:firstKey], words: len(c), lock: lock, namesLock: mentions(c, lock)}
}

func (f form) withAnyScript() form {
	f.head = f.head[:1]
	return f
}

func (f form) matches(c wire.Command) bool {
	return len(c) == f.words && slices.Equal(c[:len(f.head)], f.head) && mentions(c, f.lock) == f.namesLock
}

// isRepeatedBy reports whether a command does the same as the form's, also if it names by its hash a script that was
// sent in full, or the other way round.
func (f form) isRepeatedBy(c wire.Command) bool {
	return len(c) == f.words && formOf(c, len(f.head), f.lock).id() == f.id()
}

func countOf(commands []wire.Command, matches func(wire.Command) bool) (n int) {
	for _, c := range commands {
		if matches(c) {
			n++
		}
	}
	return n
}

var scriptHash = regexp.MustCompile(`^[0-9a-fA-F]{40}$`)

// hashOf returns the hash of a script that is given by its text or by that hash.
func hashOf(script string) string {
	if scriptHash.MatchString(script) {
		return strings.ToLower(script)
	}
	return redis.NewScript(script).Hash()
}

// id is equal for requests that do the same. A client may send a script in full at first, and later by its hash.
func (f form) id() string {
	what := f.head[0]
	if len(f.head) > 1 {
		what = hashOf(f.head[1]) + fmt.Sprintf("%q", []string(f.head[2:]))
	}
	return fmt.Sprintf("%q %d %t", strings.ToLower(what), f.words, f.namesLock)
}

func mentions(c wire.Command, text string) bool {
	return slices.ContainsFunc(c[1:], func(word string) bool { return strings.Contains(word, text) })
}

var commandName = regexp.MustCompile(`^[\w.]{1,30}$`)

// nameOf names a request for the reader of a result.
func nameOf(c wire.Command) string {
	if !commandName.MatchString(c[0]) {
		return "request"
	}
	return strings.ToUpper(c[0])
}
