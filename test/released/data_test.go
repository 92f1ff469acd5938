package released_test

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// grace is added to every expiry in a dump, so that no lease or waiter ends before a slow machine has looked at it.
const grace = 2 * time.Minute

// The files of an archive that store data and open it.
const (
	dataFile    = "data.txt"
	dataPackage = "programs"
)

func TestStoredDataOpens(t *testing.T) {
	testmain.Long(t)
	bin := build(t, dataPackage)
	tests := make(map[string]func(*testing.T))
	for name, s := range testdata.openers(t) {
		release, scene, _ := strings.Cut(name, "/")
		require.NotNil(t, s, name)
		tests[name] = func(t *testing.T) { bin.open(t, s, read(t, testdata.path(release, "data", scene+".txt"))) }
	}
	together(t, tests)
}

// openers returns for each dump, by RELEASE/NAME, the scene that opens it, or nil.
func (a archive) openers(t *testing.T) map[string]*scene {
	t.Helper()
	scenes, all := a.scenes(t, dataFile), make(map[string]*scene)
	for _, sum := range a.lines(t, sumsFile) {
		release, name, _ := strings.Cut(strings.TrimSuffix(fileOf(sum), ".txt"), "/data/")
		all[release+"/"+name] = cmp.Or(scenes[release+"/"+name], scenes[name])
	}
	return all
}

// The scenes may be edited, so the checksums do not notice that one is gone.
func TestStoredDataHasItsScenes(t *testing.T) {
	for name, s := range testdata.openers(t) {
		require.True(t, s != nil && len(s.steps) > 0, "no step of %s opens %s", dataFile, name)
	}
}

// identity returns what differs between two servers that have the same data.
func identity(t *testing.T, admin *redis.Client) []string {
	t.Helper()
	info, err := admin.Info(t.Context()).Result()
	require.NoError(t, err)
	return []string{admin.Options().Addr, redistest.Info(info, "master_replid"), redistest.Info(info, "run_id")}
}

// store runs the lines with which a scene stores data, and returns a dump of the servers and of the scene's files.
func (bin binaries) store(t *testing.T, s *scene) string {
	t.Helper()
	sh, masters := bin.start(t, s)
	for _, line := range s.store {
		sh.output(t, line)
	}
	var dump strings.Builder
	fmt.Fprintln(&dump, "time", time.Now().UnixMilli())
	for _, master := range masters {
		admin := redistest.Admin(t, master)
		fmt.Fprintln(&dump, "server", strings.Join(identity(t, admin), " "))
		for _, key := range sortedSet(admin.Keys(t.Context(), "*").Val()) {
			ttl := admin.PTTL(t.Context(), key).Val()
			switch kind := admin.Type(t.Context(), key).Val(); kind {
			case "none": // it has just expired
			case "string":
				fmt.Fprintf(&dump, "string %#q %#q %d\n", key, admin.Get(t.Context(), key).Val(), ttl.Milliseconds())
			case "zset":
				for _, z := range admin.ZRangeWithScores(t.Context(), key, 0, -1).Val() {
					fmt.Fprintf(&dump, "zset %#q %#q %d %.17g\n", key, z.Member, ttl.Milliseconds(), z.Score)
				}
			default:
				t.Fatalf("%s is a %s: add that type to store and load", key, kind)
			}
		}
	}
	files, err := os.ReadDir(sh.dir)
	require.NoError(t, err)
	for _, file := range files {
		fmt.Fprintf(&dump, "file %#q %#q 0\n", file.Name(), read(t, sh.path(file.Name())))
	}
	return dump.String()
}

// open loads a dump into new servers, and plays the scene on them.
func (bin binaries) open(t *testing.T, s *scene, dump string) {
	t.Helper()
	sh, masters := bin.start(t, s)
	now := time.Now()
	if s.is("sentinel") {
		now = now.Add(time.Minute) // a term that is older than the sentinels begins a quarantine
	}
	load(t, sh, masters, dump, now.UnixMilli())
	report(t, s.play(t, sh))
}

func load(t *testing.T, sh *shell, masters []*redisproc.Server, dump string, now int64) {
	t.Helper()
	var then int64
	_, err := fmt.Sscanf(dump, "time %d", &then)
	require.NoError(t, err)
	var admins []*redis.Client
	var pairs []string
	for i, old := range matches(regexp.MustCompile(`(?m)^server (.*)`), dump) {
		admins = append(admins, redistest.Admin(t, masters[i]))
		fresh := identity(t, admins[i])
		for j, name := range fresh {
			pairs = append(pairs, strings.Fields(old)[j], name)
		}
		pairs = append(pairs, strings.Fields(old)[1][:16], fresh[1][:16]) // a client's list of nodes abbreviates replication ids
	}
	var admin *redis.Client
	for _, line := range lines(strings.NewReplacer(pairs...).Replace(redate(dump, then, now)))[1:] {
		var kind, key, value string
		var ttl int64
		var score float64
		fields, _ := fmt.Sscanf(line, "%s %q %q %d %g", &kind, &key, &value, &ttl, &score)
		switch {
		case kind == "server":
			admin, admins = admins[0], admins[1:]
		case kind == "file" && fields == 4:
			write(t, sh.path(key), value)
		case kind == "string" && fields == 4:
			require.NoError(t, admin.Set(t.Context(), key, value, 0).Err())
		case kind == "zset" && fields == 5:
			if int64(score) > now && isNear(int64(score), now) {
				score += float64(grace.Milliseconds())
			}
			require.NoError(t, admin.ZAdd(t.Context(), key, redis.Z{Member: value, Score: score}).Err())
		default:
			t.Fatalf("not a line of a dump: %s", line)
		}
		if ttl > 0 {
			require.NoError(t, admin.PExpire(t.Context(), key, time.Duration(ttl)*time.Millisecond+grace).Err())
		}
	}
}

// timestamp matches the time in a token, and Unix time in milliseconds or microseconds. In the ledger of cache mode, a
// quoted newline and a letter precede the time.
var timestamp = regexp.MustCompile(`(\\n[a-z]|\b)([0-9a-f]{8}-[0-9a-f]{4}-7|\d{13}(?:\d{3})?\b)`)

func isNear(a, b int64) bool { return max(a-b, b-a) < (48 * time.Hour).Milliseconds() }

// redate moves the times in a dump from then to now, so that the dump does not age. Tokens stay as they are beside a
// ticket, which has them under a checksum.
func redate(dump string, then, now int64) string {
	return timestamp.ReplaceAllStringFunc(dump, func(match string) string {
		parts := timestamp.FindStringSubmatch(match)
		before, text := parts[1], parts[2]
		if ms, err := strconv.ParseInt(text[:13], 10, 64); err == nil && isNear(ms, then) {
			return before + strconv.FormatInt(ms-then+now, 10) + text[13:]
		}
		if text[8] != '-' || strings.Contains(dump, "redlock1.") {
			return match
		}
		ms, _ := strconv.ParseInt(text[:8]+text[9:13], 16, 64)
		ms += now - then
		return fmt.Sprintf("%s%08x-%04x-7", before, ms>>16, ms&0xffff)
	})
}

func TestRedateMovesOnlyTimes(t *testing.T) {
	const then = 1800000000000
	require.Equal(t, "v1|10000|+1800000000017|1800000000016999 01a3185c-5010-7abc 5000000000000000",
		redate("v1|10000|+1800000000001|1800000000000999 01a3185c-5000-7abc 5000000000000000", then, then+16))
	require.Equal(t, "01a3185c-5000-7abc redlock1.x", redate("01a3185c-5000-7abc redlock1.x", then, then+16))
	require.Equal(t, `"x\nl01a3185c-5010-7abc" "y\nf1800000000016999"`, redate(`"x\nl01a3185c-5000-7abc" "y\nf1800000000000999"`, then, then+16))
}
