package crontab

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

var thursday = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

var accepted = map[string]string{ // the first two ticks after thursday
	"0 3 * * *":            "01-02 03:00:00, 01-03 03:00:00",
	" 00\t03  * * ?\n":     "01-02 03:00:00, 01-03 03:00:00",
	"*/20 * * * * *":       "01-01 12:00:20, 01-01 12:00:40",
	"5/30 * * * *":         "01-01 12:05:00, 01-01 12:35:00",
	"*/60 */24 1 */12 *":   "01-01 00:00:00, 01-01 00:00:00",
	"10-20/30,40 13 * * *": "01-01 13:10:00, 01-01 13:40:00",
	"0 0 * * 7":            "01-04 00:00:00, 01-11 00:00:00",
	"0 0 * * 6-7":          "01-03 00:00:00, 01-04 00:00:00",
	"0 0 * Feb SAT-sun":    "02-01 00:00:00, 02-07 00:00:00",
	"0 0 3 * mon":          "01-03 00:00:00, 01-05 00:00:00", // either day field is enough
	"0 0 */2 * mon":        "01-03 00:00:00, 01-05 00:00:00",
	"0 0 29 2 *":           "02-29 00:00:00, 02-29 00:00:00",
	"0 0 L * *":            "01-31 00:00:00, 02-28 00:00:00",
	"0 0 * * mon#1":        "01-05 00:00:00, 02-02 00:00:00",
	"@daily":               "01-02 00:00:00, 01-03 00:00:00",
	"@Weekly":              "01-04 00:00:00, 01-11 00:00:00",
}

var refused = map[string]string{
	"":                           "needs 5 fields and has 0",
	"TZ=UTC":                     "needs 5 fields and has 0",
	"0 3 * * * root /bin/backup": "needs 5 fields and has 7",
	"0 3 * * * backup":           "user and command",
	"60 3 * * *":                 "above maximum",
	"0-99/100 3 * * *":           "above maximum",
	"*/0 3 * * *":                "positive",
	"0 0 30 2 *":                 "never fires",
	", * * * * *":                "empty list",
	"@every 5m":                  "@every counts from the start",
	"@reboot":                    "@reboot has no ticks",
	"@manual":                    "one of @hourly",
	"@daily backup":              "must be the only field",
	"daily":                      "OnCalendar",
	"*:0/5":                      "OnCalendar",
	"Mon *-*-* 03:00:00":         "OnCalendar",
	"*-*-01":                     "OnCalendar",
	"OnCalendar=weekly":          "OnCalendar",
	"TZ=Mars/Olympus 0 3 * * *":  "not a known time zone",
	"CRON_TZ= 0 3 * * *":         "not a known time zone",
	"TZ=Asia/Tokyo 0 3 * * *":    "leave one out",
}

func TestParse_GivesTheTicksOfValidSchedules(t *testing.T) {
	for text, want := range accepted {
		s, err := Parse(text, time.UTC)
		require.NoError(t, err, text)
		const layout = "01-02 15:04:05"
		first := s.Next(thursday)
		require.Equal(t, want, first.Format(layout)+", "+s.Next(first).Format(layout), text)
	}
}

func TestParse_SaysWhyAScheduleIsInvalid(t *testing.T) {
	for text, want := range refused {
		_, err := Parse(text, time.UTC)
		require.ErrorContains(t, err, want, text)
	}
}

// A schedule ticks in the zone given to Parse or by a TZ= or CRON_TZ= prefix, and otherwise in the local zone. A time that
// repeats at the end of summer time ticks once.
func TestZones(t *testing.T) {
	berlin, err := Zone("Europe/Berlin")
	require.NoError(t, err)
	for text, zone := range map[string]*time.Location{
		"30 2 * * *": berlin, "TZ=Europe/Berlin 30 2 * * *": berlin, "CRON_TZ=Europe/Berlin\t30 2 * * *": nil, `TZ="Europe/Berlin" 30 2 * * *`: nil,
	} {
		s, err := Parse(text, zone)
		require.NoError(t, err, text)
		first := s.Next(time.Date(2026, 10, 24, 12, 0, 0, 0, time.UTC))
		require.Equal(t, "2026-10-25T02:30:00+02:00", first.Format(time.RFC3339), text)
		require.Equal(t, "2026-10-26T02:30:00+01:00", s.Next(first).Format(time.RFC3339), "the repeated 02:30 is no tick")
	}
	s, err := Parse("@daily", nil)
	require.NoError(t, err)
	require.Same(t, time.Local, s.Next(thursday).Location())
}

// No text makes the parser panic, and every schedule that it accepts moves forward.
func FuzzParse(f *testing.F) {
	for _, texts := range []map[string]string{accepted, refused} {
		for text := range texts {
			f.Add(text)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Parse(text, nil)
		if err != nil {
			return
		}
		first := s.Next(thursday)
		require.True(t, first.After(thursday) && s.Next(first).After(first), text)
	})
}

func TestAMisplacedQuestionMarkIsRefused(t *testing.T) {
	for text, says := range map[string]string{
		"0 3 * * ? *": "month field.*AWS", "TZ=UTC 0 3 * * ? *": "month field.*AWS", "0 3 ? * 2 *": "hour field.*AWS", "TZ=UTC 0 3 * ? *": "month field.*month$",
	} {
		_, err := Parse(text, nil)
		require.Regexp(t, says, err, text)
	}

	for _, text := range []string{"0 3 * * ?", "TZ=UTC 0 3 ? * MON", "0 0 3 * * ?", "0 0 3 ? * MON"} {
		_, err := Parse(text, nil)
		require.NoError(t, err, text)
	}
}
