package released_test

import (
	"regexp"
	"strings"
	"testing"
)

var (
	promiseDeclared = regexp.MustCompile(`(?m)^func (TestPromise\w+)`)
	promisePassed   = regexp.MustCompile(`(?m)^--- PASS: (\w+)`)
)

func matches(pattern *regexp.Regexp, text string) (all []string) {
	for _, m := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1])
	}
	return all
}

func (g *gate) checkPromises(t *testing.T) {
	var names []string
	for _, release := range g.tested {
		for _, path := range g.archive.glob(t, release, "*_test.go") {
			for _, name := range matches(promiseDeclared, read(t, path)) {
				if g.except[name] != waived {
					names = append(names, name)
				}
			}
		}
	}
	got := g.newShell(t).run(t, "frozen -test.v -test.timeout 100s -test.run '^("+strings.Join(names, "|")+")$'")
	if problems := g.except.broken(names, matches(promisePassed, got.stdout)); got.code != 0 || len(problems) > 0 {
		report(t, append(problems, regexp.MustCompile(`(?m)^(=== |--- PASS).*\n`).ReplaceAllString(got.String(), "")))
	}
}
