// Package released tests that the programs, scripts and data of every release work with today's code.
// README.md says what is frozen, and how a release adds to it.
package released
