package diag

import (
	"errors"
	"reflect"
)

// The kinds of fault that callers tell apart with errors.Is. The root package exports them.
var (
	ErrConfig      = errors.New("redlock: configuration")
	ErrQuarantined = errors.New("redlock: node is quarantined")
	ErrClosed      = errors.New("redlock: locker closed")
)

// ErrSentinel is a Sentinel that was taken for a server.
var ErrSentinel = errors.New("it is a Sentinel")

// ErrSilent is a server that did not answer in time.
var ErrSilent = errors.New("no answer within the node timeout; see whether it hangs or is cut off, or give it more time (WithNodeTimeout, --node-timeout)")

// Config is an argument, a server or a deployment that breaks a rule. Waiting does not mend it.
type Config struct {
	What  string // what was wrong
	Value string // what it was, without secrets
	Rule  string // the rule, and what to do
}

// Wrong makes a Config.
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

// As finds the root package's ConfigError, which has the same fields: this package cannot
// name it, and users look for it in chains that were made here.
func (e *Config) As(target any) bool {
	want, own := reflect.ValueOf(target).Elem(), reflect.ValueOf(e)
	if want.Kind() != reflect.Pointer || !own.CanConvert(want.Type()) {
		return false
	}
	want.Set(own.Convert(want.Type()))
	return true
}
