package diag

import (
	"errors"
	"reflect"
	"strings"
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
	Kind  Kind
}

// Wrong returns a Config that has no kind.
func Wrong(what, value, rule string) *Config { return &Config{What: what, Value: value, Rule: rule} }

func (e *Config) Error() string {
	text := "redlock: " + e.What
	if e.Value != "" {
		text += " " + e.Value
	}
	return text + ": " + e.Rule
}

// About returns the text of e for a message that has named the package and the node already.
func (e *Config) About(node string) string {
	if e.What == refused {
		return refused + " " + strings.TrimSuffix(e.Value, ".") + ": " + e.Rule
	}

	// On a Cluster, e names one of the buckets of the vote.
	subject, isOfNode := strings.CutPrefix(e.What, "node ")
	if isOfNode && e.Value == "" && DeploymentOf(subject) == DeploymentOf(node) {
		return e.Rule
	}
	return strings.TrimPrefix(e.Error(), "redlock: ")
}

// Is reports whether target is [ErrConfig], or stands for e's kind.
func (e *Config) Is(target error) bool { return target == ErrConfig || e.Kind.matches(target) }

// Fields is a Config without its kind. It converts to the root package's ConfigError, to which no field may be added,
// since programs write literals of it without keys.
type Fields struct{ What, Value, Rule string }

// Fields returns e without its kind.
func (e *Config) Fields() *Fields { return &Fields{e.What, e.Value, e.Rule} }

// As lets errors.As convert e to the root package's ConfigError. Users look for that type in errors that were created
// here, but this package cannot import it.
func (e *Config) As(target any) bool {
	want := reflect.ValueOf(target).Elem()
	own := reflect.ValueOf(e.Fields())
	if want.Kind() != reflect.Pointer || !own.CanConvert(want.Type()) {
		return false
	}

	want.Set(own.Convert(want.Type()))
	return true
}
