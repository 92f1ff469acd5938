package promredlock

import (
	"sync"

	"github.com/redlock-go/redlock/internal/metrics"
)

// maxClasses limits the values of the label redlock_name. A class has about a hundred series, and client_golang keeps
// each for the life of the process.
const maxClasses = 100

// classes turns the names of locks into a limited number of values for the label redlock_name.
type classes struct {
	of func(name string) string // nil without classes

	mu   sync.Mutex
	seen map[string]bool
}

// labels returns the labels of a metric that has classes.
func (c *classes) labels(others ...string) []string {
	if c.of == nil {
		return others
	}
	return append(others, nameLabel)
}

// values returns the values of those labels for a lock.
func (c *classes) values(name string, others ...string) []string {
	if c.of == nil {
		return others
	}
	return append(others, c.admit(metrics.AsText(c.of(name))))
}

// admitting returns the user's function with the limit of admit, or nil without classes.
func (c *classes) admitting() func(name string) string {
	if c.of == nil {
		return nil
	}
	return func(name string) string { return c.admit(metrics.AsText(c.of(name))) }
}

// admit returns class, or "other" for a new class beyond the limit.
func (c *classes) admit(class string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.seen[class] && len(c.seen) == maxClasses {
		return "other"
	}
	c.seen[class] = true
	return class
}
