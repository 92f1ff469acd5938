package redlock

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/diag"
)

// This file has the rules for the names of locks.

const (
	maxName    = backend.MaxName
	maxPattern = 2 * maxName // each byte of a name may need a backslash
	maxBucket  = 512
)

// checkLength rejects a name that is too long. It comes before anything that copies, compares or hashes a name. A long
// name is rejected rather than hashed, so that an operator can always find a key by the lock's name.
func checkLength(name string) error {
	if len(name) > maxName {
		return &ConfigError{"name", abridged(name), fmt.Sprintf("must be at most %d bytes; shorten it, or lock a digest of it", maxName)}
	}
	return nil
}

// checkName rejects a name that no caller can lock, not even through package redsync.
func (l *Locker) checkName(name string) error {
	if err := checkLength(name); err != nil {
		return err
	}

	switch {
	case strings.HasPrefix(l.settings.prefix+name, backend.OwnKeys):
		return &ConfigError{"name", fmt.Sprintf("%.32q", name), "makes a key that begins with " + backend.OwnKeys +
			", which is where the lock keeps labels and seals; use another name or WithKeyPrefix"}
	case name == "":
		return &ConfigError{"name", `""`, "must not be empty"}
	case l.settings.cacheMode && !backend.FitsLedger(name):
		return &ConfigError{"name", abridged(name), "must have no line feed in cache mode, whose ledger cannot store one; " +
			"remove or encode control characters, in every program that uses this lock"}
	}
	return nil
}

// checkNativeName rejects a name that this package's own calls do not acquire. They take only text, since a stray line
// end, as from a file, would make a second lock.
func (l *Locker) checkNativeName(name string) error {
	if err := l.checkName(name); err != nil {
		return err
	}
	if !diag.IsText(name) {
		return &ConfigError{"name", abridged(name), diag.TextRule}
	}
	return nil
}

// checkName rejects a name that the call cannot acquire. Package redsync has to use the same keys as redsync, whatever
// their bytes are.
func (r *request) checkName() error {
	if r.opts.byValue != nil {
		return r.l.checkName(r.name)
	}
	return r.l.checkNativeName(r.name)
}

// checkPattern rejects a pattern that is longer than any name needs.
func checkPattern(pattern string) error {
	if len(pattern) > maxPattern {
		return &ConfigError{"pattern", abridged(pattern), fmt.Sprintf("must be at most %d bytes; end it earlier, with *", maxPattern)}
	}
	return nil
}

// checkUnmatched is for a name or a pattern under which nothing was found. It rejects one with stray bytes, for which
// "free" or an empty list would be a false answer.
func checkUnmatched(ctx context.Context, what, arg string) error {
	rule := diag.Stray(ctx, arg)
	if rule == "" {
		return nil
	}
	return &ConfigError{what, abridged(arg), rule + diag.ForReader("", ", or if it is meant, write --quoted "+diag.ShellWord(strconv.Quote(arg)))}
}

// checkUnmatchedJob is checkUnmatched for the name of a job, whose commands have no --quoted.
func checkUnmatchedJob(ctx context.Context, name string) error {
	if rule := diag.Stray(ctx, name); rule != "" {
		return &ConfigError{"name", abridged(name), rule}
	}
	return nil
}

// abridged returns a rejected name in quotes. Of a long one it returns only the beginning, and the length.
func abridged(name string) string {
	if len(name) > maxShownName {
		return fmt.Sprintf("%.32q… (%d bytes)", name, len(name))
	}
	return fmt.Sprintf("%q", name)
}

// maxShownName is the length of the longest name that an error shows whole.
const maxShownName = 512

// shownNames returns a name, or the comma-separated names of a multi-lock, with only the beginning of each long one.
func shownNames(list string) string {
	const separator = ", "

	names := strings.Split(list, separator)
	for i, name := range names {
		names[i] = abridgedAbove(maxShownName, name)
	}

	// Long names may have separators of their own.
	return abridgedAbove(maxNames*(maxShownName+len(separator)), strings.Join(names, separator))
}

// abridgedAbove returns text, or its beginning and its length if it has more than limit bytes.
func abridgedAbove(limit int, text string) string {
	if len(text) <= limit {
		return text
	}
	return fmt.Sprintf("%.64s… (%d bytes)", text, len(text))
}
