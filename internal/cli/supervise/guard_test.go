//go:build unix

package supervise

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fakeJob is a job on a clock of its own.
type fakeJob struct {
	*guard
	clock           time.Duration
	log             []string // what the job got, and when
	workers, daemon bool     // what runs beside the command
	slow            time.Duration
	notices         []string
}

func (s *fakeJob) note(what string, r reach) {
	if r == withDaemons {
		what += " all"
	}
	s.log = append(s.log, fmt.Sprint(what, " ", s.clock))
}

func (s *fakeJob) signal(sig syscall.Signal) { s.note(sig.String(), butDaemons) }
func (s *fakeJob) assume(syscall.Signal)     {}
func (s *fakeJob) terminateRest(r reach)     { s.note("rest", r) }
func (s *fakeJob) names(reach) string        { return "some" }
func (s *fakeJob) running(r reach) bool {
	return !s.exited || s.workers || s.daemon && r == withDaemons
}

func (s *fakeJob) signalCommand(sig syscall.Signal) { s.note(sig.String()+" command", butDaemons) }
func (s *fakeJob) interrupt(sig syscall.Signal)     { s.note(sig.String()+" group", butDaemons) }
func (s *fakeJob) suspend(sig syscall.Signal)       { s.note(sig.String(), butDaemons) }

func (s *fakeJob) terminate(sig syscall.Signal, r reach) {
	s.note(sig.String(), r)
	s.clock += s.slow
}

func (s *fakeJob) kill(r reach) string {
	s.note("killed", r)
	s.workers = false
	s.daemon = s.daemon && r == butDaemons
	return ""
}

// events happen at so many seconds.
type events map[int]func(*fakeJob)

// play steps the guard of a job with a lease of a minute until the job is over.
func play(rest Rest, at events) *fakeJob {
	s := &fakeJob{}
	s.guard = &guard{
		Rules: Rules{Grace: 2 * time.Second, Rest: rest, StopTimeout: 30 * time.Second}, tree: s,
		now: func() time.Duration { return s.clock }, say: func(r report) { s.notices = append(s.notices, r.Notice) },
		deadline: deadline{end: time.Minute, grace: 2 * time.Second},
	}
	for {
		if f := at[int(s.clock/time.Second)]; f != nil && s.clock%time.Second == 0 {
			delete(at, int(s.clock/time.Second))
			f(s)
		}
		wait, over := s.step()
		if over {
			s.note("over", butDaemons)
			return s
		}
		s.clock += min(wait, time.Second-s.clock%time.Second)
	}
}

func receives(by receivers, signals ...syscall.Signal) func(*fakeJob) {
	return func(s *fakeJob) {
		for _, sig := range signals {
			for _, one := range []receivers{bySupervisor, byWatchdog} {
				if by&one != 0 {
					s.receive(sig, one)
				}
			}
		}
	}
}

func ends(fatal syscall.Signal, workers, daemon bool) func(*fakeJob) {
	return func(s *fakeJob) {
		s.workers = workers
		s.daemon = daemon
		s.commandEnded(syscall.WaitStatus(fatal))
	}
}

// Each row plays events, at the given seconds, on a job with a lease of a minute. It checks which signals the guard sends and
// when, when the job is over, and whether the job counts as cut or as finished.
func TestHowAJobEnds(t *testing.T) {
	const term, hup, cont = syscall.SIGTERM, syscall.SIGHUP, syscall.SIGCONT
	exits := ends(0, false, false)
	gone := func(s *fakeJob) {
		s.workers = false
		s.daemon = false
	}
	commandOnly := func(s *fakeJob) { s.CommandOnly = true }
	inPipeline := func(s *fakeJob) {
		s.CommandOnly = true
		s.relaysTerminal = true
	}
	startsLate := func(s *fakeJob) { s.relay.began = time.Second }
	for name, c := range map[string]struct {
		rest Rest
		at   events
		want string
		cut  bool
	}{
		"no renewal":     {at: events{59: exits}, want: "[terminated all 58s over 59s]", cut: true},
		"ignores TERM":   {want: "[terminated all 58s killed all 59.98s over 59.98s]", cut: true},
		"many processes": {at: events{1: func(s *fakeJob) { s.slow = 100 * time.Millisecond }}, want: "[terminated all 58s killed all 59.78s over 59.78s]", cut: true},
		"renewed":        {at: events{57: func(s *fakeJob) { s.deadline.end = time.Hour }, 70: exits}, want: "[over 1m10s]"},
		"renewed late":   {at: events{59: func(s *fakeJob) { s.deadline.end = time.Hour }}, want: "[terminated all 58s killed all 1m0s over 1m0s]", cut: true},
		"lost":           {at: events{1: func(s *fakeJob) { s.deadline.cut = true }, 2: ends(term, false, true)}, want: "[terminated all 1s killed all 3s over 3s]", cut: true},
		"expired unseen": {at: events{1: func(s *fakeJob) { s.deadline.end = 0 }}, want: "[killed all 1s over 1s]", cut: true},

		"a daemon is left":       {at: events{1: ends(0, false, true)}, want: "[over 1.1s]"},
		"background is awaited":  {at: events{1: ends(0, true, true), 40: func(s *fakeJob) { s.workers = false }}, want: "[over 40s]"},
		"background is cut":      {at: events{1: ends(0, true, false)}, want: "[terminated all 58s killed all 59.98s over 59.98s]", cut: true},
		"background gets TERM":   {at: events{0: commandOnly, 1: ends(0, true, true), 5: receives(bySupervisor, term)}, want: "[terminated 5.05s rest 5.05s killed 35.25s over 35.25s]"},
		"background and USR1":    {at: events{0: commandOnly, 1: ends(0, true, false), 5: receives(bySupervisor, syscall.SIGUSR1), 9: gone}, want: "[over 9s]"},
		"a daemon is awaited":    {rest: AwaitAll, at: events{1: ends(0, false, true), 40: gone}, want: "[over 40s]"},
		"background is stopped":  {rest: StopRest, at: events{1: ends(0, false, true)}, want: "[rest all 1.1s killed all 31.25s over 31.25s]"},
		"a clean stop has time":  {at: events{1: receives(bySupervisor, term), 2: ends(0, true, false), 9: gone}, want: "[terminated 1.05s rest 2.1s over 9s]"},
		"a stop spares a daemon": {at: events{1: receives(bySupervisor, term), 2: ends(term, true, true)}, want: "[terminated 1.05s rest 2.1s killed 32.25s over 32.25s]"},
		"TERM to the command":    {at: events{1: ends(term, true, false), 5: gone}, want: "[rest 1.1s over 5s]"},
		"HUP as a stop":          {at: events{1: receives(bySupervisor, hup), 2: ends(0, true, false), 5: gone}, want: "[hangup 1.05s rest 2.1s over 5s]"},
		"HUP as a reload":        {at: events{1: receives(bySupervisor, hup), 9: ends(0, true, false), 20: gone}, want: "[hangup 1.05s over 20s]"},
		"HUP to all":             {at: events{1: receives(byBoth, hup, cont), 2: ends(0, true, false), 5: gone}, want: "[rest 2.1s over 5s]"},

		"TERM to all at the start": {at: events{0: startsLate, 1: receives(byBoth, term, cont), 9: exits}, want: "[terminated 3s over 9s]"},
		"TERM to the watchdog":     {at: events{1: receives(byWatchdog, term), 9: exits}, want: "[terminated 1.25s over 9s]"},
		"TERM by pidof":            {at: events{1: receives(byBoth, term), 9: exits}, want: "[terminated 3s over 9s]"},
		"TERM by systemd":          {at: events{1: receives(byBoth, term, cont), 9: exits}, want: "[over 9s]"},
		"TERM that killed it":      {at: events{1: receives(byBoth, term), 2: ends(term, true, false), 9: gone}, want: "[rest 2.1s over 9s]"},
		"a second TERM":            {at: events{1: receives(byBoth, term, cont), 3: receives(bySupervisor, term), 9: exits}, want: "[terminated 3.05s over 9s]"},

		"command only: a stop":   {at: events{0: commandOnly, 1: receives(bySupervisor, term), 2: ends(0, true, false)}, want: "[terminated command 1.05s rest 2.1s killed 32.25s over 32.25s]"},
		"command only: a reload": {at: events{0: commandOnly, 1: receives(bySupervisor, hup), 9: ends(0, true, false), 20: gone}, want: "[hangup command 1.05s over 20s]"},
		"command only: lost":     {at: events{0: commandOnly, 1: func(s *fakeJob) { s.deadline.cut = true }}, want: "[terminated all 1s killed all 3s over 3s]", cut: true},
		"command only: after it": {rest: AwaitAll, at: events{0: commandOnly, 1: ends(0, true, false), 2: receives(bySupervisor, term), 3: gone}, want: "[terminated all 2.05s rest all 2.05s over 3s]"},

		"INT without a terminal": {at: events{0: commandOnly, 1: receives(bySupervisor, syscall.SIGINT), 2: exits}, want: "[interrupt command 1.05s over 2s]"},
		"Ctrl-C in a pipeline":   {at: events{0: inPipeline, 1: receives(bySupervisor, syscall.SIGINT), 2: exits}, want: "[interrupt group 1.05s over 2s]"},
		"TERM in a pipeline":     {at: events{0: inPipeline, 1: receives(bySupervisor, term), 2: exits}, want: "[terminated command 1.05s over 2s]"},
	} {
		t.Run(name, func(t *testing.T) {
			s := play(c.rest, c.at)
			require.Equal(t, c.want, fmt.Sprint(s.log))
			require.Equal(t, c.cut, s.outcome.Cut)
			require.Equal(t, !c.cut, s.outcome.Finished)
		})
	}
}

// The command exits with 0 in each case.
func TestAJobFailsIfItsRemainingProcessesAreStopped(t *testing.T) {
	term := receives(bySupervisor, syscall.SIGTERM)
	hup := receives(bySupervisor, syscall.SIGHUP)
	leaves := ends(0, true, false)
	gone := func(s *fakeJob) { s.workers = false }

	for name, c := range map[string]struct {
		rest Rest
		at   events
		want int
	}{
		"awaited":                 {AwaitAll, events{1: leaves, 9: gone}, 0},
		"TERM after the command":  {AwaitAll, events{1: leaves, 2: term, 9: gone}, 143},
		"TERM that it trapped":    {AwaitAll, events{1: term, 2: leaves, 9: gone}, 143},
		"HUP as a stop":           {AwaitAll, events{1: leaves, 2: hup, 3: gone}, 129},
		"HUP as a reload":         {AwaitAll, events{1: leaves, 2: hup, 9: gone}, 0},
		"background that ends":    {AwaitRest, events{1: leaves, 9: gone}, 0},
		"background gets TERM":    {AwaitRest, events{1: leaves, 2: term, 9: gone}, 143},
		"background ignores TERM": {AwaitRest, events{1: leaves, 2: term}, 137},
		"background dies of HUP":  {AwaitRest, events{1: leaves, 2: hup, 3: gone}, 129},
		"background under nohup":  {AwaitRest, events{1: leaves, 2: hup, 9: gone}, 0},
		"TERM with only a daemon": {AwaitRest, events{1: func(s *fakeJob) { ends(0, false, true)(s); term(s) }}, 0},
		"a clean stop":            {AwaitRest, events{1: term, 2: leaves, 9: gone}, 0},
		"killed at the timeout":   {AwaitRest, events{1: term, 2: leaves}, 137},
		"what a leader leaves":    {StopRest, events{1: leaves}, 0},
	} {
		require.Equal(t, c.want, play(c.rest, c.at).outcome.Code(), name)
	}
}

func TestGuard_SaysOnceWhatKeepsTheLock(t *testing.T) {
	leaves := ends(0, true, false)
	gone := func(s *fakeJob) { s.workers = false }

	notices := play(AwaitRest, events{1: leaves, 30: gone}).notices
	require.Len(t, notices, 1)
	require.Regexp(t, "the lock is kept .*: some; .* setsid", notices[0])

	require.Empty(t, play(AwaitRest, events{1: leaves, 2: gone}).notices, "a short wait")
	require.Empty(t, play(AwaitAll, events{1: leaves, 30: gone}).notices, "a wait that the user has asked for")
}

func TestGuard_AJobThatLeftOnlyADaemonHasFinishedThoughItsLeaseIsLost(t *testing.T) {
	s := play(AwaitRest, events{1: func(s *fakeJob) {
		ends(0, false, true)(s)
		s.deadline.cut = true
	}})
	require.True(t, s.outcome.Finished)
}
