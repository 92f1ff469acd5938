// Package durations gives every duration that enters the library its extreme values. It is a module of its own, so that
// one table can cover the integrations too. The command's flags are tested in internal/cli.
package durations
