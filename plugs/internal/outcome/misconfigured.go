package outcome

import "log/slog"

// ReportMisconfigured logs why a request's lock is misconfigured, and returns the text for the client, who must not
// learn about the nodes. Schedulers and queues do not need it, since their libraries get the error itself.
func ReportMisconfigured(err error) string {
	slog.Error("redlock: trouble with a request: its lock is misconfigured", "error", err)
	return "the lock is misconfigured"
}
