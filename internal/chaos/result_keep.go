package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file saves the evidence of a run, for --keep or after a failure. docs/chaos-reference.md has its format.

// prepareDir makes the folder for the history, so that a wrong path is refused before the run and not
// after it. "" is no folder.
func prepareDir(dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}

	// A folder that exists may still not be writable.
	f, err := os.CreateTemp(dir, ".try-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// keep writes the evidence of the run that out describes, and that of each scenario into a folder of its name.
func (c Config) keep(out *Result) (err error) {
	out.Kept = c.Dir
	if c.Dir == "" {
		out.Kept, err = os.MkdirTemp("", fmt.Sprintf("redlock-chaos-seed%d-", c.Seed))
		if err != nil {
			return err
		}
	}

	err = out.writeTo(out.Kept)
	for _, row := range out.Scenarios {
		if row.Verdict != NotRun {
			err = errors.Join(err, row.run.writeTo(filepath.Join(out.Kept, row.Name)))
		}
	}
	return err
}

// writeTo writes the history, the result, the work log with the clients' output, and the porcupine page of every lock of
// the built-in clients that broke a rule.
func (r *Result) writeTo(dir string) error {
	if err := writeFiles(dir, r.files); err != nil {
		return err
	}

	write := func(name string, do func(*os.File) error) error {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	}
	err := errors.Join(
		write("history.jsonl", func(f *os.File) error { return r.History.Write(f) }),
		write("result.json", func(f *os.File) error {
			enc := json.NewEncoder(f)
			enc.SetIndent("", "  ")
			return enc.Encode(r)
		}))

	for i := range r.Names {
		name := builtin.LockName(i)
		if !r.FromLog && slices.ContainsFunc(r.Violations, func(v Violation) bool { return v.Name == name }) {
			err = errors.Join(err, write(name+".html", func(f *os.File) error {
				_, err := judge.Visualize(f, r.History, name, pagePatience)
				return err
			}))
		} else if stale := os.Remove(filepath.Join(dir, name+".html")); !errors.Is(stale, os.ErrNotExist) {
			err = errors.Join(err, stale) // a page of an earlier run would be taken for a violation in this one
		}
	}
	return err
}

// writeFiles makes a folder, and writes files into it by their names.
func writeFiles(dir string, files map[string][]byte) error {
	err := os.MkdirAll(dir, 0o750)
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), text, 0o600))
	}
	return err
}

// pagePatience is how long porcupine may search for the longest valid order of operations that its page shows. The
// verdict does not depend on that.
const pagePatience = time.Second
