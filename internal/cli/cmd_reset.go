package cli

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// resetCmd ends a job's period or a crash pause early, so that the next run may begin. It also forgets the job's time zone.
type resetCmd struct {
	Name string   `arg:"" help:"The name of the job or lock."`
	Wait duration `help:"How long to wait for the lock, which reset holds briefly." default:"1s" placeholder:"1s"`
	Yes  bool     `help:"Confirm. The job may then run a second time in its period, or overlap with work that a crashed holder left running."`
}

// resetJSON is what reset --json prints.
type resetJSON struct {
	Name       string `json:"name"`
	Period     bool   `json:"period"`
	CrashPause bool   `json:"crash_pause"`
	Tick       bool   `json:"future_tick"`
	TimeZone   bool   `json:"time_zone"`
}

// Run is called by kong to execute the command.
func (c *resetCmd) Run(a *app) error {
	if !c.Yes {
		return &usageError{fmt.Sprintf("would end the period and the crash pause of %.512q, and forget its time zone, so that its job may run again at once; add --yes to confirm", c.Name)}
	}

	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()

	ended, err := l.Reset(a.ctx, c.Name, redlock.WithWait(time.Duration(c.Wait)), redlock.WithLabel("redlock reset"))
	if errors.Is(err, redlock.ErrHeld) {
		return c.held(a, l, err)
	}
	if err != nil {
		return err
	}

	if a.flags.JSON {
		if err := a.printJSON(resetJSON{c.Name, ended.Period, ended.CrashPause, ended.Tick, ended.TimeZone}); err != nil {
			return err
		}
	} else {
		fmt.Fprintf(a.stdout, "%s: %s\n", c.Name, resetText(ended))
	}

	if ended == (redlock.ResetResult{}) {
		return exitError(exitFailed)
	}
	return nil
}

// held rewords the ErrHeld of a reset that could not acquire the lock.
func (c *resetCmd) held(a *app, l *redlock.Locker, err error) error {
	by := ""
	if s, err := l.Inspect(a.ctx, c.Name); err == nil {
		by = sinceBy(" since ", s.Since, s.Label)
	}
	return &rewordedError{fmt.Sprintf("nothing was reset: %q is held%s; use a longer --wait, or stop the holder. A crashed holder's lock expires with its TTL", c.Name, by), err}
}

func resetText(ended redlock.ResetResult) string {
	var what []string
	if ended.Period {
		what = append(what, "ended the period")
	}
	if ended.CrashPause {
		what = append(what, "ended the crash pause")
	}
	if ended.Tick {
		what = append(what, "dropped a recorded tick that was in the future")
	}
	if ended.TimeZone {
		what = append(what, "forgot the time zone, which the next run sets")
	}

	text := cmp.Or(strings.Join(what, ", and "), "nothing to end: it has no period and no crash pause")
	if ended.Period || ended.CrashPause || ended.Tick {
		return text
	}
	return text + ". A tick that has already run is not reset; if you know that its work was not done, start the job by hand, and leave --schedule out"
}
