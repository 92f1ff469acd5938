package marker_test

import (
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/redlock-go/redlock/internal/core/marker"
)

// daily fires at its minute of each of its hours, in UTC. No hours stands for all of them.
type daily struct {
	minute  int
	hours   []int
	until   time.Time
	starred bool // its text has a star, although not all hours fire
}

func (d daily) Next(after time.Time) time.Time {
	t := after.UTC().Truncate(time.Hour).Add(time.Duration(d.minute) * time.Minute)
	for !t.After(after) || d.hours != nil && !slices.Contains(d.hours, t.Hour()) {
		t = t.Add(time.Hour)
	}
	if !d.until.IsZero() && t.After(d.until) {
		return time.Time{}
	}
	return t
}

// spec returns the crontab fields of the schedule, as far as InZone reads them.
func (d daily) spec() string {
	if d.hours == nil || d.starred {
		return "CRON_TZ=UTC 0 */2 * * *"
	}
	return "* 0 2 * * *" // the first field is the seconds
}

func at(minute int, hours ...int) daily { return daily{minute: minute, hours: hours} }

// When a zone's clocks change, a job at a fixed hour ticks once, also if its time is skipped or repeated, while one with a
// star follows the wall clock. Next finds the same tick from any instant since the one before.
func TestTicksThroughDaylightSaving(t *testing.T) {
	ending := daily{minute: 30, until: time.Date(2026, 10, 26, 0, 0, 0, 0, time.UTC)}
	for _, c := range []struct {
		zone, from string
		schedule   daily
		want       string
	}{
		{"UTC", "2026-03-28 12:00", at(30, 2), "29 02:30+0000, 30 02:30+0000"},
		{"Europe/Berlin", "2026-03-28 12:00", at(30, 2), "29 03:00+0200, 30 02:30+0200"},
		{"Europe/Berlin", "2026-03-28 12:00", at(0, 2, 3), "29 03:00+0200, 30 02:00+0200"},
		{"Europe/Berlin", "2026-03-29 01:00", at(30), "29 01:30+0100, 29 03:30+0200"},
		{"Europe/Berlin", "2026-10-24 12:00", at(30, 2), "25 02:30+0200, 26 02:30+0100"},
		{"Europe/Berlin", "2026-10-24 12:00", at(0, 2, 3), "25 02:00+0200, 25 03:00+0100, 26 02:00+0100"},
		{"Europe/Berlin", "2026-10-25 01:00", ending, "25 01:30+0200, 25 02:30+0200, 25 02:30+0100, 25 03:30+0100"},
		{"Europe/Berlin", "2026-10-25 01:00", daily{hours: []int{2, 4}, starred: true}, "25 02:00+0200, 25 02:00+0100, 25 04:00+0100"},
		{"Europe/Berlin", "2026-03-29 01:00", daily{hours: []int{2, 4}, starred: true}, "29 04:00+0200"},
		{"America/New_York", "2026-03-07 12:00", at(0, 2), "08 03:00-0400, 09 02:00-0400"},
		{"America/New_York", "2026-10-31 12:00", at(30, 1), "01 01:30-0400, 02 01:30-0500"},
		{"America/New_York", "2026-11-01 00:30", at(0), "01 01:00-0400, 01 01:00-0500, 01 02:00-0500"},
		{"Australia/Lord_Howe", "2026-10-03 12:00", at(15, 2), "04 02:30+1100, 05 02:15+1100"},
		{"Australia/Lord_Howe", "2026-04-04 12:00", at(45, 1), "05 01:45+1100, 06 01:45+1030"},
		{"Australia/Lord_Howe", "2026-04-05 01:00", at(45), "05 01:45+1100, 05 01:45+1030, 05 02:45+1030"},
		{"America/Santiago", "2025-09-06 12:00", at(0, 0), "07 01:00-0300, 08 00:00-0300"},
		{"America/Santiago", "2025-04-05 12:00", at(30, 23), "05 23:30-0300, 06 23:30-0400"},
		{"America/Santiago", "2025-04-05 12:00", at(0, 0), "06 00:00-0400, 07 00:00-0400"},
		{"America/Havana", "2025-03-08 12:00", at(0, 0), "09 01:00-0400, 10 00:00-0400"},
		{"America/Havana", "2025-11-01 12:00", at(0, 0), "02 00:00-0400, 03 00:00-0500"},
		{"Pacific/Apia", "2011-12-29 13:00", at(0, 12), "31 00:00+1400, 31 12:00+1400"},
		{"Europe/Berlin", "2040-12-30 12:00", at(0, 3), "31 03:00+0100, 01 03:00+0100"}, // the end of a leap year
	} {
		zone, err := time.LoadLocation(c.zone)
		if err != nil {
			t.Fatal(err)
		}
		from, _ := time.ParseInLocation("2006-01-02 15:04", c.from, zone)

		s := marker.InZone(c.schedule, c.schedule.spec(), zone)
		var ticks []time.Time
		var shown []string
		for tick := from; len(ticks) <= strings.Count(c.want, ","); {
			tick = s.Next(tick)
			ticks = append(ticks, tick)
			shown = append(shown, tick.Format("02 15:04-0700"))
		}
		if got := strings.Join(shown, ", "); got != c.want {
			t.Errorf("%s, %v after %s: %s, want %s", c.zone, c.schedule, c.from, got, c.want)
			continue
		}

		// Hosts ask at different instants, and have to find the same ticks.
		for _, tick := range ticks {
			for now := from; now.Before(tick); now = now.Add(5 * time.Minute) {
				if got := s.Next(now.UTC()); !got.Equal(tick) {
					t.Fatalf("%s, %v after %v: %v, want %v", c.zone, c.schedule, now, got, tick)
				}
			}
			if got := s.Next(tick.Add(-time.Nanosecond)); !got.Equal(tick) {
				t.Errorf("%s, %v just before %v: %v", c.zone, c.schedule, tick, got)
			}
			from = tick
		}
	}
}

// Next returns the zero time after a schedule's last tick, in UTC and in a zone with daylight saving.
func TestScheduleThatHasEnded(t *testing.T) {
	berlin, _ := time.LoadLocation("Europe/Berlin")
	end := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, zone := range []*time.Location{time.UTC, berlin} {
		if got := marker.InZone(daily{until: end}, "@hourly", zone).Next(end.Add(time.Hour)); !got.IsZero() {
			t.Errorf("%v: a tick at %v", zone, got)
		}
	}
}
