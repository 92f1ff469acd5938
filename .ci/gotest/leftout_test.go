package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestEverySkippedTestIsExplained(t *testing.T) {
	var events strings.Builder
	for test, reason := range map[string]string{
		"TestA": testmain.LongReason, "TestB": testmain.LongReason, "TestSearch/case": testmain.LongReason, "TestAttack": testmain.LongReason,
		"TestOld": testmain.ReleaseReason, "TestMan": testmain.Lacking + "man", "TestLinux": "only Linux has it",
	} {
		for _, line := range []string{"    a_test.go:1: a note", "    a_test.go:2: " + reason, "        set -e; the cause"} {
			fmt.Fprintf(&events, `{"Action":"output","Package":"p","Test":%q,"Output":%q}`+"\n", test, line+"\n")
		}
		fmt.Fprintf(&events, `{"Action":"skip","Package":"p","Test":%q}`+"\n", test)
	}

	var out bytes.Buffer
	r := newReport(&out, io.Discard, []*testPackage{{path: "p", tests: map[string]kind{"TestSearch": compute, "TestAttack": campaign}}})
	if _, err := r.read(strings.NewReader(events.String())); err != nil {
		t.Fatal(err)
	}
	if err := r.summary(0, nestedModulesLeftOut); err != nil {
		t.Fatal(err)
	}

	const want = `left out:
    2 long tests (make test-long)
    1 campaigns on real servers (make campaigns)
    1 for want of man (.ci/run installs it)
    1 in p: only Linux has it
    1 long simulations and searches (make test-compute)
    1 tests that are too long for the gate (make race-all)
      the nested modules: integrations, containers, databases (make test-long)
in 0s:
0 passed, 0 failed, 7 skipped
`
	if out.String() != want {
		t.Errorf("printed\n%s\nwant\n%s", &out, want)
	}
}
