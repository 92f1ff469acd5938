package outcometest

import (
	"bytes"
	"log/slog"
	"testing"
)

// CaptureLog returns what slog's default logger gets until the test ends. The test must not be parallel.
func CaptureLog(t *testing.T) *bytes.Buffer {
	log := new(bytes.Buffer)
	before := slog.Default()
	slog.SetDefault(slog.New(slog.NewTextHandler(log, nil)))
	t.Cleanup(func() { slog.SetDefault(before) })
	return log
}
