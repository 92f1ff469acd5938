// Package crontab parses the schedules that people copy from a crontab or a Kubernetes CronJob, for redlock run
// --schedule. A tick is a time at which a schedule fires. Each host's own scheduler starts the job; the start is
// assigned to a tick, and only the first start of a tick runs. So all hosts must agree on the ticks.
package crontab

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // the command's images have no zone files

	cron "github.com/netresearch/go-cron"

	"github.com/redlock-go/redlock/internal/core/marker"
)

const example = "'0 3 * * *'"

// searchYears covers the rarest day that the fields can name: a fifth Monday in February may be 40 years away.
const searchYears = 41

var descriptors = []string{"@hourly", "@daily", "@midnight", "@weekly", "@monthly", "@yearly", "@annually"}

// onCalendar matches systemd's calendar events: a time of day, a date, or a word such as "daily".
var onCalendar = regexp.MustCompile(`(?i)^OnCalendar=|[\d*]:[\d*]|[\d*]-[\d*]+[-~][\d*]|^(minutely|hourly|daily|weekly|monthly|quarterly|semiannually|yearly|annually)$`)

// Zone loads a time zone by its IANA name.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" { // LoadLocation takes "" for UTC
		return nil, fmt.Errorf("%.80q is not a known time zone; use a name such as Europe/Berlin or UTC", name)
	}
	return zone, nil
}

// Parse reads five cron fields, six with seconds first, or a descriptor such as @daily. A CRON_TZ= or TZ= prefix names the
// time zone, and must agree with zone. If there is no prefix and zone is nil, the schedule is in the host's zone.
func Parse(text string, zone *time.Location) (marker.Schedule, error) {
	fields, zone, err := cutZone(strings.Fields(text), zone)
	if err != nil {
		return nil, err
	}
	if err := checkForm(fields); err != nil {
		return nil, err
	}

	if len(fields) == 1 {
		fields[0] = strings.ToLower(fields[0]) // a descriptor, such as @DAILY
	} else {
		dropLongSteps(fields)
	}

	// The parser counts in UTC, and marker.InZone applies the zone with its daylight saving. DowOrDom is the rule of
	// cron that either day field is enough.
	parser := cron.MustNewParser(cron.SecondOptional | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor | cron.Extended | cron.DowOrDom)
	utc, err := parser.WithMaxSearchYears(searchYears).Parse("TZ=UTC " + strings.Join(fields, " "))
	switch {
	case err != nil && len(fields) == 6:
		return nil, fmt.Errorf("%w; with six fields the first is seconds, and a crontab's user and command do not belong here", err)
	case err != nil:
		return nil, fmt.Errorf("%w; the fields are minute, hour, day of month, month and day of week, as in %s", err, example)
	case utc.Next(time.Now()).IsZero():
		return nil, errors.New("it never fires: none of its months has such a day")
	}
	return marker.InZone(utc, text, zone), nil
}

// checkQuestionMarks rejects a ? outside the day fields, since such a schedule has other ticks than its author meant. AWS
// requires one in a day field, and has a year but no seconds, so its ? lands in the month or the hour.
func checkQuestionMarks(fields []string) error {
	var misplaced string
	switch withoutSeconds := fields[len(fields)-5:]; {
	case strings.Contains(withoutSeconds[3], "?"):
		misplaced = "month"
	case strings.Contains(withoutSeconds[1], "?"):
		misplaced = "hour"
	default:
		return nil
	}

	advice := "write * for every " + misplaced
	if len(fields) == 6 {
		advice += ". The first of six fields is seconds: if the schedule is from AWS, leave out its last field, the year, and write days of the week as names"
	}
	return fmt.Errorf("the ? is in the %s field, but belongs in a day field; %s", misplaced, advice)
}

// cutZone removes a zone prefix from the fields, and returns the zone that applies.
func cutZone(fields []string, zone *time.Location) ([]string, *time.Location, error) {
	if len(fields) > 0 {
		if key, name, ok := strings.Cut(fields[0], "="); ok && (key == "CRON_TZ" || key == "TZ") {
			named, err := Zone(strings.Trim(name, `"'`))
			if err == nil && zone != nil && zone.String() != named.String() {
				err = fmt.Errorf("it names the time zone %v, but %v is given, too; leave one out", named, zone)
			}
			return fields[1:], named, err
		}
	}

	if zone == nil {
		zone = time.Local
	}
	return fields, zone, nil
}

// checkForm rejects text that is not a cron schedule with fixed ticks. The error says what the text is instead.
func checkForm(fields []string) error {
	text := strings.ToLower(strings.Join(fields, " "))
	switch {
	case strings.HasPrefix(text, "@every"):
		return errors.New("@every counts from the start of a process, so hosts would not agree on the ticks; give fixed times, as in '*/5 * * * *', or use --once-per")
	case strings.HasPrefix(text, "@reboot"):
		return errors.New("@reboot has no ticks; use --once-per to limit how often the job runs")
	case slices.Contains(descriptors, text):
		return nil
	case strings.HasPrefix(text, "@"):
		return fmt.Errorf("a descriptor must be the only field, and one of %s", strings.Join(descriptors, ", "))
	case onCalendar.MatchString(text):
		return fmt.Errorf("this is systemd's OnCalendar syntax; give the same times as cron fields, such as %s for 03:00 every day", example)
	case len(fields) != 5 && len(fields) != 6:
		return fmt.Errorf("it needs 5 fields and has %d; give minute, hour, day of month, month and day of week in quotes, without the command, as in %s", len(fields), example)
	case slices.ContainsFunc(fields, func(field string) bool { return strings.Trim(field, ",") == "" }): // the parser would search every second of searchYears
		return errors.New("it never fires: a field is an empty list")
	}
	return checkQuestionMarks(fields)
}

// stepped matches a numeric range with a step.
var stepped = regexp.MustCompile(`^(?:\*|(\d+)-(\d+))/(\d+)$`)

// dropLongSteps replaces a range whose step exceeds its length, such as */60, by its first value. Cron reads it that
// way, but the parser rejects it.
func dropLongSteps(fields []string) {
	// These are the ranges of second, minute, hour, day of month, month and day of week. Five fields have no second.
	limits := [][2]int{{0, 59}, {0, 59}, {0, 23}, {1, 31}, {1, 12}, {0, 7}}[6-len(fields):]
	for i, field := range fields {
		parts := strings.Split(field, ",")
		for j, part := range parts {
			m := stepped.FindStringSubmatch(part)
			if m == nil {
				continue
			}

			first, last := limits[i][0], limits[i][1]
			if m[1] != "" {
				first, _ = strconv.Atoi(m[1]) // too many digits give the largest int
				last, _ = strconv.Atoi(m[2])
			}

			// An invalid range stays, so that the parser reports it.
			step, _ := strconv.Atoi(m[3])
			isValidRange := first <= last && last <= limits[i][1]
			if isValidRange && step > last-first {
				parts[j] = strconv.Itoa(first)
			}
		}
		fields[i] = strings.Join(parts, ",")
	}
}
