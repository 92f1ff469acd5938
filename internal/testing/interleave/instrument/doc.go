// Package instrument rewrites Go source so that each of its locks, channel operations and
// clock readings is a place where package interleave may stop it. What is built of the
// outcome (go build -overlay) is for tests; the source itself stays as it is.
package instrument
