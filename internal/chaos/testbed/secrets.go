package testbed

import (
	"net/url"
	"os"
	"strings"
	"sync"
)

// Secrets are the passwords of a user's nodes. A program gets them, and may print them or have them among its arguments.
type Secrets []string

// Hide removes the secrets from a text, also in the form that they have in an address.
func (s Secrets) Hide(text string) string {
	var pairs []string
	for _, secret := range s {
		if secret != "" {
			_, escaped, _ := strings.Cut(url.UserPassword("", secret).String(), ":")
			pairs = append(pairs, secret, "(a password)", escaped, "(a password)")
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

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

// Tail keeps the last 64 KiB of what is written to it.
type Tail struct {
	mu   sync.Mutex
	text []byte
}

// Write keeps the end of p, and never fails.
func (t *Tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-64<<10):]
	return len(p), nil
}

// All returns what was kept.
func (t *Tail) All() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}

// End returns as much as a message has room for, without the secrets.
func (t *Tail) End(secrets Secrets) string {
	// Passwords are hidden before the text is cut, since a part of one would not be recognised.
	text := secrets.Hide(t.All())
	return strings.TrimSpace(text[max(0, len(text)-2000):])
}
