package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

const (
	// hostile has a character of each kind that steers a terminal, and a row of its own.
	hostile = "a\x1b[2J\u009b2J\r\x7f\a\u202e\u2066\u2028\nFORGED"
	// hostileName is as much of hostile as a name or a label may have.
	hostileName = "a\u202e\u2066\u2028b"
)

// lineWriter escapes control characters and invalid UTF-8, except a final line feed, and cuts the middle out of an overlong
// line. It reports the whole input as written.
func TestLineWriter(t *testing.T) {
	for text, want := range map[string]string{
		"größe 日本 \\ \ufffd\n":                   "größe 日本 \\ \ufffd\n",
		hostile + "\n":                           `a\x1b[2J\u009b2J\r\u007f\a\u202e\u2066\u2028\nFORGED` + "\n",
		"\xff\x9b\t\n\n":                         `\xff\x9b\t\n` + "\n",
		"no end":                                 "no end",
		"<" + strings.Repeat("x", 1<<20) + ">\n": "<" + strings.Repeat("x", longestLine/2-2) + "…" + strings.Repeat("x", longestLine/2-1) + ">\n",
	} {
		var b strings.Builder
		n, err := fmt.Fprint(lineWriter{&b}, text)
		require.NoError(t, err)
		require.Equal(t, len(text), n)
		require.Equal(t, want, b.String())
	}
}

func TestShortenCountsColumns(t *testing.T) {
	require.Equal(t, "invoice:42", shorten("invoice:42", 10))
	require.Equal(t, "invo…e:42", shorten("invoice:42", 9))
	require.Equal(t, "日…本語", shorten("日本語日本語", 8))
	require.Equal(t, "e\u0301e\u0301", shorten("e\u0301e\u0301", 2))
	require.Equal(t, "…", shorten("日本", 1))
	require.Less(t, len(shorten(strings.Repeat("\u0301", 1<<20), 10)), 100, "marks without a width")
	require.Equal(t, 1, textWidth(shorten("日本 \ufe0f"+strings.Repeat("\ufe0f", 9), 1)), "a stray variation selector does not widen the ellipsis")
}

func TestAnEmojiOfSeveralPartsIsOneCharacter(t *testing.T) {
	const pilot, flag = "👩\u200d✈\ufe0f", "🇩🇪"
	require.Equal(t, 6, textWidth(pilot+flag+"✅"))
	require.Equal(t, pilot+"…"+flag, shorten(pilot+pilot+flag+flag, 6))
	require.Equal(t, []string{pilot, flag}, wrap("", pilot+flag, 3))
	require.Equal(t, []string{pilot, flag}, wrap("", pilot+flag, 1), "each is wider than the line")
}

// requireHarmless fails if a terminal would do more with a text than show it, or if the text is huge.
func requireHarmless(t *testing.T, text, what string) {
	t.Helper()
	require.True(t, utf8.ValidString(text), what)
	require.False(t, strings.ContainsAny(text, "\x1b\u009b\r\x7f\a\u202e\u2066\u2028"), "%s: %.500q", what, text)
	require.NotContains(t, text, "\nFORGED", what)
	if !json.Valid([]byte(text)) {
		require.Less(t, len(text), 20_000, what)
	}
}

func TestNoCommandPrintsHostileText(t *testing.T) {
	testmain.Long(t)
	f := longFleet(t)
	ctx, huge := t.Context(), strings.Repeat("x", 1<<20)+hostile
	l, err := redlock.New(mustNodes(t, f), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer l.Close()
	lease, err := l.Acquire(ctx, hostileName, redlock.WithLabel(hostileName), redlock.WithOncePer(time.Hour))
	require.NoError(t, err)
	defer func() { require.NoError(t, lease.Release(ctx)) }()
	for _, s := range f.servers {
		admin := redistest.Admin(t, s)
		require.NoError(t, admin.MSet(ctx, "lock:foreign", hostile+"\xff", "lock:huge", huge, "lock:labelled", "t", "redlock:l:lock:labelled", hostile,
			"redlock:seal:other:", hostile).Err())
		require.NoError(t, admin.ZAdd(ctx, "lock:read", redis.Z{Score: 1e15, Member: "shared:" + hostile}).Err())
	}
	nowhere, refused := "unix://"+t.TempDir()+"/"+hostileName, "no-scheme://"+hostileName
	for _, args := range [][]string{
		{"ls"}, {"ls", "--jobs"}, {"ls", "x" + hostileName}, {"ls", hostile}, {"top", "--count=1"}, {"history", hostileName},
		{"inspect", hostileName}, {"inspect", "foreign"}, {"inspect", "huge"}, {"inspect", "labelled"}, {"inspect", "read"}, {"inspect", "x", "--nodes", nowhere},
		{"break", "x", "--token", hostile}, {"break", "labelled", "--token", hostile, "--yes"}, {"reset", "labelled", "--yes", "--wait=0s"},
		{"check", "--prefix=other:"}, {"check", "--nodes", nowhere}, {"check", "--seal", "--nodes", nowhere}, {"init", "--nodes", nowhere},
		{"reconfigure", "--from", refused, "--to", refused}, {"acl", "--user", hostile}, {"bench", "--nodes", refused}, {"demo", "--nodes", refused},
		{"chaos", "--html", t.TempDir() + "/none/" + hostile}, {"version", "--" + hostile}, {hostile}, {"\xff" + hostile},
		{"run", "labelled", "--wait=0s", "--", "true"}, {"run", "x", "--", hostile}, {"elect", hostileName + "2", "--", "true"},
	} {
		for _, format := range []string{"--json=false", "--json"} {
			r := call(t, f.env, append([]string{format}, args...)...)
			what := fmt.Sprintf("%s %q", format, args)
			require.NotEmpty(t, r.out+r.err, what)
			requireHarmless(t, r.out, what)
			requireHarmless(t, r.err, what)
		}
	}

	var s statusJSON
	require.NoError(t, json.Unmarshal([]byte(call(t, f.env, "inspect", "huge", "--json").out), &s))
	require.True(t, s.Token == huge, "JSON has the whole value") //nolint:testifylint // a diff would have megabytes
	require.Contains(t, call(t, f.env, "inspect", "labelled").out, escape(hostile))
	require.Contains(t, call(t, nil, "acl", "--prefix", "a\u202e").out, ` "~a\xe2\x80\xae*" `, "as redis-cli reads it")
	require.Equal(t, said{0, hostile, hostile}, run(t, f.env, "run", "x", "--", "sh", "-c", `printf %s "$0"; printf %s "$0" >&2`, hostile), "the command's own streams")
}

// Each field with a duration's text has a number beside it.
func TestJSONDurationsAreAlsoGivenInMilliseconds(t *testing.T) {
	f := longFleet(t)
	l, err := redlock.New(mustNodes(t, f), redlock.WithNodeTimeout(time.Second))
	require.NoError(t, err)
	defer l.Close()
	lease, err := l.Acquire(t.Context(), "job", redlock.WithOncePer(time.Hour))
	require.NoError(t, err)
	defer func() { require.NoError(t, lease.Release(t.Context())) }()

	var all strings.Builder
	for _, line := range []string{"ls", "ls --jobs", "top --count 1", "inspect job", "history job"} {
		all.WriteString(call(t, f.env, append(strings.Fields(line), "--json")...).out)
	}
	require.NoError(t, encodeJSON(&all, jobOf(redlock.JobStatus{PauseLeft: time.Minute}, 1), ""))

	// A match has a field's name and text, then the name and number of the field after it.
	fields := regexp.MustCompile(`"(\w+)": ?"(\d[\d.hm]*s)"(?:,\s*"(\w+)": ?(\d+))?`).FindAllStringSubmatch(all.String(), -1)
	require.Greater(t, len(fields), 10)
	for _, field := range fields {
		require.Equal(t, field[1]+"_ms", field[3])
		text, err := time.ParseDuration(field[2])
		require.NoError(t, err)
		number, err := time.ParseDuration(field[4] + "ms")
		require.NoError(t, err)
		require.InDelta(t, text, number, float64(time.Second), field[0])
	}

	require.Equal(t, int64(-1), *millis(-1), "a key without expiry")
}
