//go:build !go1.26

package fips

// CanExempt reports whether Exempt lifts the enforcement. Only tests need to know.
const CanExempt = false

// Exempt only runs f, since Go 1.25 has no way to lift the enforcement of GODEBUG=fips140=only.
func Exempt(f func()) { f() }
