package diag

import (
	"errors"
	"reflect"
)

// The errors that callers test for with errors.Is. The root package exports them.
var (
	ErrConfig      = errors.New("redlock: configuration")
	ErrQuarantined = errors.New("redlock: node is quarantined")
	ErrClosed      = errors.New("redlock: locker closed")
)

// ErrSentinel means that a Sentinel was configured as if it were a Redis server.
var ErrSentinel = errors.New("it is a Sentinel")

// ErrSilent means that a server did not answer within the node timeout.
var ErrSilent error = silentError{}

// silentError builds its text when it is read. A package variable's text would be fixed before the redlock command has
// called AdviseCommand, and would name the Go option instead of the flag.
type silentError struct{}

func (silentError) Error() string {
	return "no answer within the node timeout; see whether it hangs or is cut off, or give it more time with " + ForReader("WithNodeTimeout", "--node-timeout")
}

// Config is a configuration error: an argument, a server or a deployment breaks a rule. Waiting does not fix it.
type Config struct {
	What  string // the subject of the error, such as an option's name
	Value string // the offending value, without secrets
	Rule  string // the rule, and what to do
}

// Wrong returns a Config with the given fields.
func Wrong(what, value, rule string) *Config { return &Config{What: what, Value: value, Rule: rule} }

func (e *Config) Error() string {
	text := "redlock: " + e.What
	if e.Value != "" {
		text += " " + e.Value
	}
	return text + ": " + e.Rule
}

// Is reports whether target is [ErrConfig].
func (e *Config) Is(target error) bool { return target == ErrConfig }

// As lets errors.As convert e to the root package's ConfigError, which has the same fields. Users look for that type in
// errors that were created here, but this package cannot import it.
func (e *Config) As(target any) bool {
	want := reflect.ValueOf(target).Elem()
	own := reflect.ValueOf(e)
	if want.Kind() != reflect.Pointer || !own.CanConvert(want.Type()) {
		return false
	}

	want.Set(own.Convert(want.Type()))
	return true
}
