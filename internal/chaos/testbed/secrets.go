package testbed

import (
	"os"
	"strings"
	"sync"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

// WithoutSecrets returns this process's environment without the variables that may contain passwords. Clients get those
// with their addresses.
func WithoutSecrets() []string {
	var env []string
	for _, line := range os.Environ() {
		switch name, _, _ := strings.Cut(line, "="); name {
		case "REDLOCK_NODES", "REDLOCK_PASSWORD", "REDLOCK_PASSWORD_FILE", "REDLOCK_SENTINEL_PASSWORD", "REDLOCK_SENTINEL_PASSWORD_FILE":
		default:
			env = append(env, line)
		}
	}
	return env
}

const tailSize = 64 << 10

// Tail keeps the last tailSize bytes of what is written to it.
type Tail struct {
	mu    sync.Mutex
	text  []byte
	isCut bool
}

// Write keeps the end of p, and never fails.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	if excess := len(t.text) - tailSize; excess > 0 {
		t.text = t.text[excess:]
		t.isCut = true
	}
	return len(p), nil
}

// All returns what was kept, without the secrets.
func (t *Tail) All(secrets wire.Passwords) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return secrets.HideInOutput(string(t.text), t.isCut)
}

// End returns as much as a message has room for, without the secrets.
func (t *Tail) End(secrets wire.Passwords) string {
	// Passwords are hidden before the text is cut, since a part of one would not be recognised.
	text := t.All(secrets)
	return strings.TrimSpace(text[max(0, len(text)-2000):])
}
