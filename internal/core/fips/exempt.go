//go:build go1.26

package fips

import "crypto/fips140"

// CanExempt reports whether Exempt lifts the enforcement. Only tests need to know.
const CanExempt = true

// Exempt runs f without the enforcement of GODEBUG=fips140=only.
func Exempt(f func()) { fips140.WithoutEnforcement(f) }
