package cli

import (
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/crontab"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/marker"
)

// This file chooses the time zone of --schedule, and fails a start that is dropped because the choice was wrong.
//
// Unless the user names a zone, it is a guess: cronie counts in CRON_TZ, schedulers in containers mostly in TZ, and
// Debian's cron in neither. The guess must stay as it is, since hosts that disagree about a tick would both run it.

// guess is a time zone that the user has not named for the schedule.
type guess struct {
	zone     *time.Location
	variable string // CRON_TZ or TZ; "" for the host's zone
}

// zone returns the time zone for the schedule, or nil if the schedule names its own. It sets c.guess if it has to guess.
func (c *runCmd) zone(a *app) (*time.Location, error) {
	source := a.source("time-zone")
	name := c.TimeZone
	switch tz := strings.TrimPrefix(a.env["TZ"], ":"); {
	case name != "" || a.given["time-zone"]: // the user has named the zone
	case strings.Contains(c.Schedule, "TZ="):
		return nil, nil //nolint:nilnil // the schedule names its zone
	case a.env["CRON_TZ"] != "":
		source = "CRON_TZ"
		name = a.env["CRON_TZ"]
		c.guess = &guess{variable: "CRON_TZ"}
	// Load a named TZ here, since Go silently uses UTC for one that it cannot load.
	case tz != "" && !strings.HasPrefix(tz, "/"):
		source = "TZ"
		name = tz
		c.guess = &guess{variable: "TZ"}
	default:
		c.guess = &guess{zone: time.Local}
		// Go has loaded the file that TZ names, or UTC if TZ is empty.
		if _, ok := a.env["TZ"]; ok {
			c.guess.variable = "TZ"
		}
		return time.Local, nil
	}

	zone, err := crontab.Zone(name)
	if err != nil {
		return nil, &usageError{source + " " + err.Error()}
	}
	if c.guess != nil {
		c.guess.zone = zone
	}
	return zone, nil
}

// describe says in which zone the schedule counts, and why.
func (g *guess) describe() string {
	name := g.zone.String()
	if g.zone == time.Local { // its name is only "Local", so show its abbreviation
		name, _ = time.Now().Zone()
	}

	if g.variable == "" {
		return "the schedule counts in this host's time zone, " + name
	}
	return fmt.Sprintf("the schedule counts in the time zone %s, because of $%s", name, g.variable)
}

// otherLikelyZones returns the other zones in which a scheduler on this host is likely to count.
func (g *guess) otherLikelyZones(a *app) (zones []*time.Location) {
	// Without CRON_TZ and TZ, nothing on this host suggests another zone.
	if g.variable == "" {
		return nil
	}

	zones = append(zones, hostZone("/etc/localtime"))
	if tz, err := crontab.Zone(strings.TrimPrefix(a.env["TZ"], ":")); err == nil && g.variable != "TZ" {
		zones = append(zones, tz)
	}
	return zones
}

// hostZone returns the zone in the file at path, which unlike time.Local does not depend on TZ. Its name is "" unless
// path is a link into the zone database. A host without the file is in UTC.
func hostZone(path string) *time.Location {
	target, _ := os.Readlink(path)
	_, name, _ := strings.Cut(target, "zoneinfo/")
	data, _ := os.ReadFile(path) // after an error, the next call rejects the empty data
	zone, err := time.LoadLocationFromTZData(name, data)
	if err != nil {
		return time.UTC
	}
	return zone
}

const giveZone = "give --time-zone with the zone in which your scheduler counts, on all hosts"

// blameZone returns an error of the configuration if the guessed zone has probably dropped the start at the given time.
// Otherwise it returns skip, the error of the acquire.
func (c *runCmd) blameZone(a *app, l *redlock.Locker, start time.Time, skip error) error {
	if c.guess == nil {
		return skip
	}

	job, _ := l.Job(a.ctx, c.Name)
	// If the history could not be read, the error still describes the last run.
	if done, ok := errtype.As[*redlock.DoneError](skip); ok && len(job.Runs) == 0 {
		job.Runs = []redlock.RunRecord{{Tick: done.Tick, Start: done.Since}}
	}

	// A wrong zone drops a start by giving it a tick that has had its run. If the tick had none, the zone is not to
	// blame.
	if len(job.Runs) == 0 || job.Runs[0].Tick.Before(marker.TickAt(c.schedule, start)) {
		return skip
	}

	var runs []crontab.Run
	for _, r := range job.Runs {
		runs = append(runs, crontab.Run{Start: r.Start, Missed: r.Missed > 0})
	}
	other := crontab.OtherZone(c.Schedule, c.guess.zone, c.guess.otherLikelyZones(a), start, runs)
	if other == nil {
		return skip
	}

	fits, advice := "the job's starts fit another zone", giveZone
	if other.String() != "" { // an offset has no name that could be advised
		fits = "the start fits " + other.String()
		advice += ", probably --time-zone " + other.String()
	}
	text := fmt.Sprintf("%q was run already for its tick, so this start is dropped: %s, but %s; %s, and then run %s", c.Name, c.guess.describe(), fits, advice, resetLine(c.Name))
	return &rewordedError{text, redlock.ErrConfig}
}

// noteZone adds the guessed zone to the warning about missed ticks, since a wrong guess has ticks at which nothing starts.
func (c *runCmd) noteZone(a *app, lease *redlock.Lease) {
	if run, _ := lease.Record(); run.Missed > 0 && c.guess != nil && !c.Quiet {
		fmt.Fprintf(a.stderr, "redlock: notice: %s; if the ticks were missed for that reason, %s\n", c.guess.describe(), giveZone)
	}
}
