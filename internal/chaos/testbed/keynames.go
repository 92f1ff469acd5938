package testbed

import (
	"regexp"
	"slices"
	"strings"
)

// This file tells the keys of a lock from the others by their names.

var (
	// voteTag matches the hash tag by which the keys of a lock's votes differ on a Cluster.
	voteTag = regexp.MustCompile(`^\{b[^}]*\}`)
	// internalKey matches the keys that redlock stores beside its locks.
	internalKey = regexp.MustCompile(`^redlock:(.|seal|quarantine):`)
)

// NamesOfLock returns the names that may be those of a lock's keys. A program chooses its keys, so any may be, unless some
// contain the lock's name.
func NamesOfLock(lock string, names []string) []string {
	names = slices.DeleteFunc(slices.Clone(names), IsInternalKey)
	if named := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.Contains(name, lock) }); len(named) > 0 {
		return named
	}
	return names
}

// IsInternalKey reports whether a key is one that redlock stores beside its locks.
func IsInternalKey(name string) bool {
	return internalKey.MatchString(voteTag.ReplaceAllString(name, ""))
}
