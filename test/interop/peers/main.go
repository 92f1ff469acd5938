// Command peers holds programs for "redlock chaos -- PROGRAM". Its argument chooses one:
//
//	redsync, redislock, rueidislock   another library, used with the care that its own documentation asks for
//	wrong-context, no-renewal         a faulty program, which redlock chaos must catch
//	homemade [TRAIT...]               a plain Redlock, whose further arguments switch on classic bugs
//
// Each program locks again and again, and never exits. Errors of the servers go to the standard error.
package main

import (
	"crypto/rand"
	"fmt"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
)

const (
	lockName = "job"

	stepEvery  = 20 * time.Millisecond
	retryAfter = 100 * time.Millisecond
	// The other libraries have no queue, so a copy that locked again at once would starve the other.
	// redsync's waiters have the longest delay, 250 ms.
	yieldFor = 300 * time.Millisecond
)

// A turn tries to acquire the lock, works under it and releases it. It reports whether it got the lock.
type turn func() (held bool, err error)

// programs has the function that sets up each program. A setup that fails is repeated.
var programs = map[string]func(*job) (turn, error){
	"redsync":       withRedsync,
	"redislock":     withRedislock,
	"rueidislock":   withRueidislock,
	"wrong-context": withWrongContext,
	"no-renewal":    withoutRenewal,
	"homemade":      withHomemade,
}

func main() {
	if len(os.Args) < 2 || programs[os.Args[1]] == nil {
		log.Fatalf("usage: redlock chaos -- peers %s", strings.Join(slices.Sorted(maps.Keys(programs)), "|"))
	}
	if err := checkTraits(os.Args[2:]); err != nil {
		log.Fatal(err)
	}
	j, err := jobFromEnv()
	if err != nil {
		log.Fatalf("%v; start this program with redlock chaos", err)
	}
	j.traits = os.Args[2:]
	var take turn
	for {
		take, err = programs[os.Args[1]](j)
		if err == nil {
			break
		}
		log.Print(err)
		time.Sleep(retryAfter)
	}
	repeat(take)
}

// repeat takes one turn after the other, for ever.
func repeat(take turn) {
	for {
		held, err := take()
		if err != nil {
			log.Print(err)
		}
		if held {
			time.Sleep(yieldFor)
		} else {
			time.Sleep(retryAfter)
		}
	}
}

// job is the protected work, with the settings that redlock chaos gives to a program.
type job struct {
	nodes     []node
	prefix    string // of all keys
	ttl, hold time.Duration
	client    string
	steps     *os.File
	traits    []string // of homemade
}

func jobFromEnv() (j *job, err error) {
	j = &job{prefix: os.Getenv("REDLOCK_PREFIX"), client: os.Getenv("CHAOS_CLIENT")}
	j.nodes, err = parseNodes(os.Getenv("REDLOCK_NODES"))
	if err != nil {
		return nil, fmt.Errorf("REDLOCK_NODES: %w", err)
	}
	j.ttl, err = time.ParseDuration(os.Getenv("CHAOS_TTL") + "s")
	if err != nil {
		return nil, fmt.Errorf("CHAOS_TTL: %w", err)
	}
	j.hold, err = time.ParseDuration(os.Getenv("CHAOS_HOLD") + "s")
	if err != nil {
		return nil, fmt.Errorf("CHAOS_HOLD: %w", err)
	}
	j.steps, err = os.OpenFile(os.Getenv("CHAOS_LOG"), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return nil, fmt.Errorf("CHAOS_LOG: %w", err)
	}
	return j, nil
}

func (j *job) key() string { return j.prefix + lockName }

// requestTimeout bounds a request for which a library sets no limit. A renewal that takes this long, after a third of
// the TTL, still ends well within the validity.
func (j *job) requestTimeout() time.Duration { return j.ttl / 10 }

// work is one hold. It calls check before each step, and stops at the first error.
func (j *job) work(check func() error) error {
	line := fmt.Sprintln(lockName, j.client+"."+rand.Text())
	for end := time.Now().Add(j.hold); time.Now().Before(end); time.Sleep(stepEvery) {
		if err := check(); err != nil {
			return err
		}
		if _, err := j.steps.WriteString(line); err != nil {
			return err
		}
	}
	return nil
}
