package report

import (
	"bytes"
	"encoding/xml"
	"errors"
	"flag"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

var update = flag.Bool("update", false, "write the golden pages anew")

// write makes the page, and holds it to what every page must be.
func write(t *testing.T, r Run) string {
	t.Helper()
	var b bytes.Buffer
	if err := Write(&b, r); err != nil {
		t.Fatal(err)
	}
	out := b.String()
	wellFormed(t, out)
	if strings.Contains(out, "ZgotmplZ") {
		t.Error("html/template refused a value")
	}
	return out
}

// says fails the test unless the page has all the texts.
func says(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, s := range texts {
		if !strings.Contains(page, s) {
			t.Errorf("%q is not in the page", s)
		}
	}
}

// omits fails the test if the page has one of the texts.
func omits(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, s := range texts {
		if strings.Contains(page, s) {
			t.Errorf("%q is in the page", s)
		}
	}
}

var (
	alien   = regexp.MustCompile(`(?i)^(link|base|i?frame|img|image|use|object|embed|audio|video|foreignObject|form|input|b)$`)
	fetches = regexp.MustCompile(`(?i)^(src|srcset|action|formaction|data|background|style|on.*)$`)
)

// wellFormed is stricter than HTML asks: the page is XML too, so that every tag
// is closed where it was opened. It also looks for ids given twice, for links
// that lead nowhere, and for what would be fetched or run.
func wellFormed(t *testing.T, out string) {
	t.Helper()
	ids, links := make(map[string]int), make(map[string]bool)
	d := xml.NewDecoder(strings.NewReader(out))
	for {
		tok, err := d.Token()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatalf("not well-formed: %v", err)
		}

		e, ok := tok.(xml.StartElement)
		if ok && alien.MatchString(e.Name.Local) {
			t.Errorf("a <%s> in the page", e.Name.Local)
		}
		for i := 0; ok && i < len(e.Attr); i++ {
			switch a := e.Attr[i]; a.Name.Local {
			case "id":
				ids[a.Value]++
			case "href":
				if !strings.HasPrefix(a.Value, "#") {
					t.Errorf("a link to %q", a.Value)
				}
				links[strings.TrimPrefix(a.Value, "#")] = true
			case "aria-labelledby", "aria-describedby":
				links[a.Value] = true
			default:
				if fetches.MatchString(a.Name.Local) {
					t.Errorf("<%s %s=%q>", e.Name.Local, a.Name.Local, a.Value)
				}
			}
		}
	}

	for id, n := range ids {
		if n > 1 {
			t.Errorf("id %q is there %d times", id, n)
		}
	}

	for l := range links {
		if ids[l] == 0 {
			t.Errorf("nothing has the id %q, to which a link leads", l)
		}
	}
}

// The page of each sample run equals its file in testdata, and is the same when written again.
func TestGolden(t *testing.T) {
	for name, r := range map[string]Run{
		"violated": small(), "held": held(), "empty": {}, "program": program(), "program-clean": cleanProgram(), "untimed": untimed(),
	} {
		t.Run(name, func(t *testing.T) {
			got := write(t, r)
			file := filepath.Join("testdata", name+".html")
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o600); err != nil {
					t.Fatal(err)
				}
			}

			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if got != string(want) {
				t.Errorf("the page differs from %s; look at it, then go test -update", file)
			}

			if again := write(t, r); again != got {
				t.Error("the same run makes two pages")
			}
		})
	}
}

// The pages of a violated, a clean and an empty run state their verdicts and main facts, and the clean one shows no violation.
func TestPageSays(t *testing.T) {
	bad, good, empty := write(t, small()), write(t, held()), write(t, Run{})

	for want, page := range map[string]string{
		"Exclusion violated":     bad,
		"17 grants by 4 clients": bad,
		`href="#v1"`:             bad,
		`href="#m1"`:             bad,
		`class="hold c3 bad"`:    bad,
		"fault #3 on node 3":     bad,
		"node 5":                 bad, // had no fault
		"client c2":              bad,
		"    --seed 20260101":    bad,
		`<html lang="en">`:       good,
		"Exclusion held":         good,
		"No two clients held a lock at once, and no": good,
		"<p>None.</p>":  good,
		"45.7ms":        good,
		"Nothing shown": empty,
		"Not measured.": empty,
		"<title>Nothing shown – Chaos run</title>": empty,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("%q is not in the page", want)
		}
	}

	if strings.Contains(good, `class="mark" id`) || strings.Contains(good, "violated") {
		t.Error("a page of a good run shows a violation")
	}
}

func TestTemplate_LoadsNoExternalResource(t *testing.T) {
	for _, what := range []string{"http:", "https:", "url(", "@import", "fetch(", "import(", "<!--"} {
		if strings.Contains(pageText, what) {
			t.Errorf("%q in the template", what)
		}
	}
}

// The headline and its class follow from the rules that were broken, and from whether there was any grant.
func TestHeadline(t *testing.T) {
	for _, c := range []struct {
		want, class string
		grants      int
		rules       []string
	}{
		{"Exclusion held", "ok", 1, nil},
		{"Nothing shown", "unsure", 0, nil},
		{"Exclusion violated", "bad", 1, []string{judge.RuleLeftover, judge.RuleOverlap}},
		{"Exclusion violated", "bad", 1, []string{judge.RulePorcupine}},
		{"Exclusion violated", "bad", 1, []string{judge.RuleTimeout, judge.RuleOverlap}},
		{"Exclusion not shown", "unsure", 1, []string{judge.RuleTimeout}},
		{"Exclusion not shown", "unsure", 1, []string{judge.RuleProgress, judge.RuleMalformed}},
		{"Exclusion held, other rules broken", "bad", 1, []string{judge.RuleTrust, judge.RuleTrust}},
		{"Exclusion held, other rules broken", "bad", 1, []string{"a rule of tomorrow"}},
	} {
		r := Run{Verdict: judge.Verdict{Grants: c.grants}}
		for _, rule := range c.rules {
			r.Verdict.Violations = append(r.Verdict.Violations, judge.Violation{Rule: rule})
		}

		if h := newHeadline(&r); h.Word != c.want || h.Class != c.class {
			t.Errorf("%v: %q (%s), want %q (%s)", c.rules, h.Word, h.Class, c.want, c.class)
		}
		write(t, r)
	}
}

func TestPage_SaysWhyNothingWasShown(t *testing.T) {
	r := held()
	r.Unshown = "every fault failed"
	out := write(t, r)
	says(t, out, "<title>Nothing shown", "no evidence: every fault failed.")
	omits(t, out, "Exclusion held")
	r.Verdict = small().Verdict
	says(t, write(t, r), "<title>Exclusion violated")
}

// The page marks a fault that failed, with its error, and lists the kinds that were not injected, even in a run without faults.
func TestFaultsThatWereNotMade(t *testing.T) {
	r := held()
	r.Faults[1].Error, r.NotInjected = "exit code 3", []string{"flush", "reset"}
	says(t, write(t, r), "4 faults, of which 1 failed.", "Failed:</strong> exit code 3", `class="band failed"`,
		"<code>flush</code>, <code>reset</code>.")
	r.Faults = nil
	says(t, write(t, r), "<code>flush</code>")
}

// Clients of one process, such as client2/w3 and client2#2/w1, share a colour and an entry in the legend. Names that only look
// alike, such as pod/a, stay whole.
func TestColourByProcess(t *testing.T) {
	var r Run
	for n, c := range []string{"client1/w1", "client2/w3", "client2#2/w1", "client2#3", "pod/a", "pod/b", "#2"} {
		at := time.Duration(n+1) * time.Second
		r.Ops = append(r.Ops, lock(c, "job", n, at, at+ms, false)...)
	}
	out := write(t, r)
	says(t, out, `client2 <span class="soft">(3 grants)`, "client2#2/w1 held job", "</svg>pod/a <", "</svg>#2 <")
	if n := strings.Count(out, `class="hold c2"`); n != 3 {
		t.Errorf("%d bars have the colour of client2, want 3", n)
	}
}

// The page leaves out a lock's linearizability violation if the same lock has an overlap, and does not change the caller's
// verdict.
func TestOverlapExplainsLinearizability(t *testing.T) {
	all := []judge.Violation{
		{Rule: judge.RulePorcupine, Name: "a", Text: "explained"},
		{Rule: judge.RuleOverlap, Name: "a", Ops: lock("c", "a", 1, time.Second, 2*time.Second, false)},
		{Rule: judge.RulePorcupine, Name: "b"},
	}
	out := write(t, Run{Verdict: judge.Verdict{Violations: all}})
	says(t, out, "2 violations: overlap × 1, not linearizable × 1.", "#2 not linearizable", "<details>")
	omits(t, out, "porcupine", "explained", "and 1 more")
	if all[0].Text != "explained" {
		t.Error("Write changed the caller's verdict")
	}
}

// Markup and control characters in the texts of a run never reach the page unescaped, and long texts do not bloat it.
func TestHostileTexts(t *testing.T) {
	for _, evil := range []string{
		"</script><b>", "</title></svg><img src=x onerror=alert(1)>", `" onload="alert(1)`, "' x='", "{{.Title}}", "<!--", "]]>",
		"javascript:alert(1)", "\x00\x01\xff\xfe", "a\u202eb\u2066c", "\ufffe\U0010ffff", "&amp;&#0;", strings.Repeat("\u2028", 4096),
	} {
		op := judge.Op{
			Client: evil, Kind: judge.Acquire, Name: evil, Token: evil, Start: 1, End: 2, Outcome: judge.OK, Until: time.Second,
		}
		r := Run{
			Title: evil, Profile: evil, Command: evil, Nodes: 1, Ops: []judge.Op{op},
			Faults:  []Fault{{0, evil, evil, 1, 2, evil}, {-1, evil, evil, 1, time.Second, ""}},
			Latency: []Latency{{Name: evil}},
			Verdict: judge.Verdict{Violations: []judge.Violation{{Rule: evil, Name: evil, At: 5, Ops: []judge.Op{op}, Text: evil}}},

			Scenarios: []Scenario{{evil, evil, evil, evil, evil, evil}},
			Stories:   []Story{{evil, []Step{{evil, evil, true}, {evil, evil, false}}, evil}},
			Unshown:   evil, Drawn: evil, NotInjected: []string{evil},
		}
		r.Verdict.Violations = append(r.Verdict.Violations, judge.Violation{Rule: judge.RuleOverlap, Name: evil, Ops: []judge.Op{op}})
		logged, lines, unshown := r, r, r
		logged.FromLog, lines.FromLog, lines.Untimed, unshown.Verdict = true, true, true, judge.Verdict{}
		for _, r := range []Run{r, logged, lines, unshown} {
			out := write(t, r)
			for _, raw := range []string{"<b>", "<img", "onload=\"", "</script><b", "\u202e", "\u2028", "\x00"} {
				if strings.Contains(out, raw) {
					t.Errorf("%.40q: %q stands in the page as it is", evil, raw)
				}
			}
			if n := strings.Count(out, "<script"); n != 1 {
				t.Errorf("%.40q: %d scripts", evil, n)
			}
			if len(out) > 100_000 {
				t.Errorf("%.40q: a page of %d bytes", evil, len(out))
			}
		}
	}
}

// Extreme, reversed and missing values still make a well-formed page, with no NaN or infinite position.
func TestExtremes(t *testing.T) {
	const far = time.Duration(math.MaxInt64)
	op := judge.Op{Client: "c", Kind: judge.Acquire, Name: "n", Token: "t", End: far, Outcome: judge.OK, Until: far}
	for name, r := range map[string]Run{
		"backwards":      {From: far, To: 1, Ops: []judge.Op{op}},
		"all of time":    {To: far, Ops: []judge.Op{op}, Nodes: math.MaxInt, Faults: []Fault{{0, "", "", -far - 1, far, ""}, {math.MinInt, "", "", far, far, ""}}},
		"before time":    {From: -far - 1, To: -far, TTL: -far - 1, Took: far},
		"one nanosecond": {From: 7, To: 8, Ops: []judge.Op{{Kind: judge.Acquire, Name: "n", Start: 7, End: 7, Outcome: judge.OK, Until: 8}}},
		"no names":       {Ops: make([]judge.Op, 10), Faults: make([]Fault, 10), Latency: make([]Latency, 1)},
		"violation off":  {To: 1, Verdict: judge.Verdict{Violations: []judge.Violation{{Name: "n", At: far}, {Name: "m", At: -1}, {}}}},
	} {
		t.Run(name, func(t *testing.T) {
			omits(t, write(t, r), "NaN", "Inf%")
			r.FromLog, r.Untimed = true, true
			omits(t, write(t, r), "NaN", "Inf%")
		})
	}
}

type broken struct{}

func (broken) Write([]byte) (int, error) { return 0, io.ErrClosedPipe }

// Write returns the error of its writer.
func TestWriteTellsOfErrors(t *testing.T) {
	if err := Write(broken{}, Run{}); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("error %v", err)
	}
}
