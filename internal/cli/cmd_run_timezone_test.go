package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/cli/crontab"
)

// The zone of the crontab goes before the host's, and the schedule's own before both.
func TestTheZoneOfASchedule(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	f.env = append(f.env, "TZ=Asia/Tokyo", "CRON_TZ=Asia/Kolkata")
	for schedule, want := range map[string]string{"0 3 * * *": "T21:30:00Z\n", "TZ=UTC 0 3 * * *": "T03:00:00Z\n"} {
		require.Contains(t, run(t, f.env, "run", "--schedule", schedule, schedule, "--", "printenv", "REDLOCK_TICK").out, want)
	}
}

// everySecondOfTwoHours returns a schedule that is due now if it counts in the zone of TZ, and two variables: that TZ,
// and a CRON_TZ in which the schedule is hours from being due. Neither zone has daylight saving.
func everySecondOfTwoHours() (schedule string, env []string) {
	hour := time.Now().UTC().Hour() + 9
	return fmt.Sprintf("* * %d,%d * * *", hour%24, (hour+1)%24), []string{"TZ=Asia/Tokyo", "CRON_TZ=Asia/Dubai"}
}

// nextSecond waits until a schedule that ticks every second has a new tick.
func nextSecond() { time.Sleep(time.Second) }

func TestRun_ReportsAStartDroppedByAGuessedZone(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	schedule, zones := everySecondOfTwoHours()
	f.env = append(f.env, zones...)
	job := func(flags ...string) said { return f.job(t, "echo ran", append(flags, "--schedule", schedule)...) }
	require.Equal(t, said{out: "ran\n"}, job())
	nextSecond()
	for _, flags := range []string{"", "--exit-held 0", "--exit-done 0", "--exit-held 0 -q", "--json"} {
		r := job(strings.Fields(flags)...)
		require.Equal(t, exitConfig, r.code, flags)
		require.Regexp(t, `this start is dropped: .* zone Asia/Dubai, because of \$CRON_TZ, .*--time-zone.* redlock reset job --yes`, r.err, flags)
	}
	require.Equal(t, said{}, job("--exit-held", "0", "--time-zone", "Asia/Dubai"), "a zone that the user names is no guess")

	require.Contains(t, call(t, f.env, "reset", "job", "--yes").out, "forgot the time zone")
	require.Equal(t, "ran\n", job("--time-zone", "Asia/Tokyo").out, "the advice works")
}

func TestRun_RefusesAHostInAnotherZone(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	schedule, _ := daily()
	start := func(variable string, flags ...string) said {
		host := fleet{env: append(slices.Clone(f.env), variable)}
		return host.job(t, "echo ran", append(flags, "--schedule", strings.TrimPrefix(schedule, "TZ=UTC "), "--exit-held", "0")...)
	}
	require.Equal(t, said{out: "ran\n"}, start("TZ=Etc/GMT-1"))
	require.Equal(t, said{}, start("TZ=UTC", "--time-zone", "Africa/Lagos"), "one zone by another name")

	r := start("TZ=UTC")
	require.Equal(t, exitConfig, r.code)
	require.Regexp(t, `UTC \(\+00:00\).* differs from Etc/GMT-1 \(\+01:00\).*redlock reset`, r.err)
}

func TestRun_TakesAScheduleThatIsTheSameInBothZones(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	for _, zone := range []string{"Europe/Berlin", "Asia/Kolkata"} {
		r := f.job(t, "true", "--schedule", "*/5 * * * *", "--time-zone", zone, "--exit-held", "0")
		require.Equal(t, said{}, r)
	}
	require.Equal(t, exitConfig, f.job(t, "true", "--schedule", "*/5 * * * 1-6", "--time-zone", "UTC").code)
}

// With --rerun, a run that has not ended refuses nobody, so the dropped start only finds the lock held.
func TestRun_BlamesAGuessedZoneOnlyIfTheTickHadARun(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	schedule, zones := everySecondOfTwoHours()
	dubai, err := crontab.Parse("TZ=Asia/Dubai "+schedule, nil)
	require.NoError(t, err)
	lease, err := f.locker(t).Acquire(t.Context(), "same", redlock.WithSchedule(dubai), redlock.WithRerun())
	require.NoError(t, err)
	defer func() { _ = lease.Release(t.Context()) }()
	f.ranAt(t, "earlier", time.Now().AddDate(0, 0, -3))
	release := f.hold(t, "earlier")
	defer release()
	nextSecond()
	start := func(name string) said {
		return run(t, slices.Concat(f.env, zones), "run", "--schedule", schedule, "--rerun", "-n", "--exit-held", "0", name, "--", "true")
	}
	require.Contains(t, start("same").err, "this start is dropped")
	require.Equal(t, said{}, start("earlier"))
}

func TestAGuessedZoneIsNamedWithMissedTicksAndNotWithOrdinarySkips(t *testing.T) {
	t.Parallel()
	f := longFleet(t)
	f.env = append(f.env, "CRON_TZ=UTC", "TZ=Asia/Tokyo")
	schedule, last := daily()
	cron := []string{"--schedule", strings.TrimPrefix(schedule, "TZ=UTC "), "--exit-held", "0"}
	f.ranAt(t, "job", last.AddDate(0, 0, -3))
	require.Regexp(t, `(?s)were missed.*zone UTC, because of \$CRON_TZ; .*--time-zone`, f.job(t, "true", cron...).err)
	require.Equal(t, said{}, f.job(t, "echo again", cron...))
}

// hostZone reads the offset from the zone file, and the name from a link into zoneinfo. Without the file, the zone is UTC.
func TestHostZone(t *testing.T) {
	// The smallest zone file: a header, and one offset of an hour with the abbreviation CET.
	const data = "TZif\x00" + "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00\x04" + "\x00\x00\x0e\x10\x00\x00CET\x00"
	dir := t.TempDir()
	file, link := filepath.Join(dir, "zoneinfo", "Africa", "Tunis"), filepath.Join(dir, "localtime")
	require.Equal(t, time.UTC, hostZone(link))
	require.NoError(t, os.MkdirAll(filepath.Dir(file), 0o700))
	require.NoError(t, os.WriteFile(file, []byte(data), 0o600))
	require.NoError(t, os.Symlink(file, link))
	for path, name := range map[string]string{link: "Africa/Tunis", file: ""} {
		zone := hostZone(path)
		require.Equal(t, name, zone.String())
		require.Equal(t, "+0100", time.Now().In(zone).Format("-0700"))
	}
}
