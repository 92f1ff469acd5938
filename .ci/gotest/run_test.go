package main

import (
	"bytes"
	"cmp"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestOnlyATestProgramThatEndsWellPasses(t *testing.T) {
	const (
		begins = `printf '\026=== RUN   TestA\n'; `
		passes = begins + `printf '\026--- PASS: TestA (0.00s)\n\026PASS\n'; `
	)
	for name, c := range map[string]struct{ lines, failure string }{
		"it passes":            {passes, ""},
		"it fails at its exit": {passes + "exit 1", "failed in: p"},
		"it is killed":         {begins + "kill -9 $$", "failed in: p"},
		"it leaves a child":    {passes + "while echo; do sleep 0.1; done &", "failed in: p"},
		"it only skips":        {begins + `printf '\026--- SKIP: TestA (0.00s)\n\026PASS\n'`, "nothing was checked"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			program := filepath.Join(t.TempDir(), "p.test")
			testmain.WriteProgram(t, program, "#!/bin/sh\n"+c.lines+"\n")

			var out bytes.Buffer
			all := newReport(&out, io.Discard, nil)
			job{&testPackage{path: "p"}, []string{"TestA"}}.run(all, program, nil)
			err := cmp.Or(all.summary(0), all.requirePass())
			if (err == nil) != (c.failure == "") || err != nil && !strings.Contains(err.Error(), c.failure) {
				t.Errorf("error %v, want %q, after\n%s", err, c.failure, &out)
			}
		})
	}
}
