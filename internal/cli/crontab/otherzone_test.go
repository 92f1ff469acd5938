package crontab

import (
	"flag"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/core/marker"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// setup is a job on three hosts.
type setup struct {
	schedule string
	cron     string        // the times at which the scheduler starts the job, if they are not those of schedule
	counts   string        // the zone in which the scheduler counts
	used     string        // the zone in which the command counts
	host     string        // the zone of the machine
	late     time.Duration // how late a host may be, if that is more than two seconds
}

// tally counts the times for which the scheduler started a job.
type tally struct {
	due       int
	dropped   int // no host ran the job
	silent    int // no host ran the job, and none found another zone
	needless  int // a host ran the job, and another one found another zone
	suspected int // some host found another zone
}

// historyLength is how many runs the nodes keep.
const historyLength = 20

// play starts the job between two times, under the rule of the run records: a start runs if its tick is after the last one.
func (s setup) play(t *testing.T, from, to time.Time) (n tally) {
	t.Helper()
	zone := func(name string) *time.Location {
		zone, err := Zone(name)
		require.NoError(t, err)
		return zone
	}

	if s.cron == "" {
		s.cron = s.schedule
	}
	used := zone(s.used)
	likely := []*time.Location{zone(s.host)}
	cron, err := Parse(s.cron, zone(s.counts))
	require.NoError(t, err)
	ours, err := Parse(s.schedule, used)
	require.NoError(t, err)

	var runs []Run
	var lastTick time.Time
	rnd := rand.New(rand.NewPCG(1, 1))
	for due := cron.Next(from); due.Before(to); due = cron.Next(due) {
		starts := make([]time.Time, 3)
		for i := range starts {
			starts[i] = due.Add(time.Duration(rnd.Int64N(int64(max(s.late, 2*time.Second)))))
		}
		slices.SortFunc(starts, time.Time.Compare)

		ran := false
		said := false
		for _, start := range starts {
			if tick := marker.TickAt(ours, start); tick.After(lastTick) {
				run := Run{Start: start, Missed: len(runs) > 0 && ours.Next(lastTick).Before(tick)}
				runs = slices.Insert(runs[:min(len(runs), historyLength-1)], 0, run)
				lastTick = tick
				ran = true
			} else if !said {
				said = OtherZone(s.schedule, used, likely, start, runs) != nil
			}
		}
		n.add(ran, said)
	}
	return n
}

func (n *tally) add(ran, said bool) {
	n.due++
	for counter, counts := range map[*int]bool{&n.dropped: !ran, &n.silent: !ran && !said, &n.needless: ran && said, &n.suspected: said} {
		if counts {
			*counter++
		}
	}
}

var wholeYear = flag.Bool("year", false, "simulate a whole year in the TestOtherZone tests")

// simulated returns the weeks of 2027 in which New York and Europe begin daylight saving, or with -year all of it.
func simulated() (from, to time.Time) {
	if !*wholeYear {
		return time.Date(2027, 3, 12, 0, 0, 0, 0, time.UTC), time.Date(2027, 3, 30, 0, 0, 0, 0, time.UTC)
	}
	return time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2028, 1, 1, 0, 0, 0, 0, time.UTC)
}

const newYork, london, berlin, kolkata = "America/New_York", "Europe/London", "Europe/Berlin", "Asia/Kolkata"

func TestOtherZoneExplainsEveryDroppedStart(t *testing.T) {
	testmain.Long(t)
	from, to := simulated()
	for name, s := range map[string]setup{
		"Debian, twice a day":       {schedule: "0 9,12 * * *", counts: "UTC", used: newYork, host: "UTC"},
		"Debian, office hours":      {schedule: "0 9-17 * * 1-5", counts: "UTC", used: newYork, host: "UTC"},
		"Debian, an hour off":       {schedule: "0 9-17 * * *", counts: "UTC", used: berlin, host: "UTC"},
		"Debian, daylight saving":   {schedule: "0 3 * * *", counts: london, used: "UTC", host: london},
		"Debian, random delay":      {schedule: "0 9,12 * * *", counts: "UTC", used: newYork, host: "UTC", late: 30 * time.Minute},
		"a zone that nothing names": {schedule: "0 9,12 * * *", counts: "Asia/Tokyo", used: "UTC", host: "UTC"},
	} {
		n := s.play(t, from, to)
		t.Logf("%s: %+v", name, n)
		require.NotZero(t, n.dropped, name)
		require.Zero(t, n.silent, name)
	}
}

func TestOtherZoneLeavesWorkingSetupsAlone(t *testing.T) {
	testmain.Long(t)
	from, to := simulated()
	for name, s := range map[string]setup{
		"cronie, twice a day":     {schedule: "0 9,12 * * *", counts: newYork, used: newYork, host: "UTC"},
		"cronie, office hours":    {schedule: "0 9-17 * * 1-5", counts: newYork, used: newYork, host: "UTC"},
		"cronie, in UTC":          {schedule: "0 3 * * *", counts: "UTC", used: "UTC", host: london},
		"a time that is skipped":  {schedule: "30 2 * * *", counts: berlin, used: berlin, host: "UTC"},
		"slow pods":               {schedule: "0 */6 * * *", counts: kolkata, used: kolkata, host: "UTC", late: 50 * time.Minute},
		"Debian, the same ticks":  {schedule: "0 * * * *", counts: "UTC", used: newYork, host: "UTC"},
		"Debian, a daily job":     {schedule: "0 3 * * *", counts: "UTC", used: "Asia/Tokyo", host: "UTC"},
		"a host in its own zone":  {schedule: "0 9,12 * * *", counts: berlin, used: berlin, host: berlin, late: 2 * time.Hour},
		"more starts than ticks":  {schedule: "0 0 * * *", cron: "0 */6 * * *", counts: "UTC", used: "Asia/Dhaka", host: "UTC"},
		"late, additional starts": {schedule: "0 9,12 * * *", cron: "17 9,12,15 * * *", counts: "UTC", used: "UTC", host: "UTC"},
	} {
		n := s.play(t, from, to)
		t.Logf("%s: %+v", name, n)
		require.Zero(t, n.suspected, name)
	}
}

// A run by hand says nothing about the scheduler, and runs that fit every zone do not speak for an unknown one.
func TestOtherZoneWeighsTheRuns(t *testing.T) {
	at := func(hours float64) time.Time {
		return time.Date(2027, 1, 4, 0, 0, 0, 0, time.UTC).Add(time.Duration(hours * float64(time.Hour)))
	}
	used, err := Zone(newYork)
	require.NoError(t, err)
	host := []*time.Location{time.UTC}
	require.Equal(t, time.UTC, OtherZone("0 9,12 * * *", used, host, at(33), []Run{{Start: at(18.5)}}))
	require.Equal(t, time.UTC, OtherZone("0 9,12 * * *", used, host, at(60), []Run{{Start: at(57)}, {Start: at(17)}}), "the scheduler has changed")
	require.Nil(t, OtherZone("0 20 * * *", used, host, at(45), []Run{{Start: at(26)}}), "both starts are only late")
	require.Nil(t, OtherZone("0 9-17 * * *", time.UTC, nil, at(18), []Run{{Start: at(17)}}))
	require.NotNil(t, OtherZone("0 9-17 * * *", time.UTC, nil, at(18), []Run{{Start: at(17), Missed: true}}))
}
