// Package released tests that today's code opens the data of every release, and does what the latest release's manual shows.
// README.md says how a release is frozen.
package released
