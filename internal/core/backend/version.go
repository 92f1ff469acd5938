package backend

import (
	"strconv"
	"strings"
)

// This file interprets the version that a server reports.

// LetsScriptsWrite reports whether scripts bypass min-replicas-to-write on this version: Redis before 6.2.7, and KeyDB,
// the only server that calls itself Redis 6.3. Some late 6.0 releases have the fix; including them is harmless.
func LetsScriptsWrite(version string) bool {
	if version == "" {
		return false
	}
	return !AtLeast(version, 6, 2, 7) || strings.HasPrefix(version, "6.3.")
}

// AtLeast reports whether version is want or later. It returns true for a version that it cannot parse.
func AtLeast(version string, want ...int) bool {
	part := strings.Split(version, ".")
	for i, w := range want {
		if i == len(part) {
			return true
		}

		// The first part that differs decides.
		if n, err := strconv.Atoi(part[i]); err != nil || n != w {
			return err != nil || n > w
		}
	}
	return true
}
