package chaos

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// This file writes the evidence of a run. chaos_test/README.md has its format.

// prepareDir makes the folder for the history, so that a wrong path is refused before the run and not
// after it. "" is no folder.
func prepareDir(dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	f, err := os.CreateTemp(dir, ".try-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}

// keep writes the history, the result and the porcupine page of every name that
// fails.
func (r *run) keep(out *Result) (dir string, err error) {
	if dir = r.c.Dir; dir == "" {
		dir, err = os.MkdirTemp("", fmt.Sprintf("redlock-chaos-seed%d-", r.c.Seed))
	} else {
		err = os.MkdirAll(dir, 0o750)
	}
	if err != nil {
		return "", err
	}
	write := func(name string, do func(*os.File) error) error {
		f, err := os.Create(filepath.Join(dir, name))
		if err != nil {
			return err
		}
		return errors.Join(do(f), f.Close())
	}
	out.Kept = dir
	err = errors.Join(
		write("history.jsonl", func(f *os.File) error { return out.History.Write(f) }),
		write("result.json", func(f *os.File) error {
			enc := json.NewEncoder(f)
			enc.SetIndent("", "  ")
			return enc.Encode(out)
		}))
	for i := range r.c.Names {
		name := lockName(i)
		if slices.ContainsFunc(out.Violations, func(v Violation) bool { return v.Name == name }) {
			err = errors.Join(err, write(name+".html", func(f *os.File) error {
				_, err := judge.Visualize(f, out.History, name, pagePatience)
				return err
			}))
		} else if stale := os.Remove(filepath.Join(dir, name+".html")); !errors.Is(stale, os.ErrNotExist) {
			err = errors.Join(err, stale) // the page of an earlier run would accuse this one
		}
	}
	return dir, err
}

// pagePatience is how long a page may look for the longest order that a lock allows. The
// verdict stands by then.
const pagePatience = time.Second
