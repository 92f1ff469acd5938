package promredlock

import "sync"

// maxClasses limits the values of the label redlock_name. A class has about a hundred series, and client_golang keeps
// each for the life of the process.
const maxClasses = 100

// WithNames adds the label redlock_name to the metrics of acquires, leases and losses. class makes its value of a lock's
// name, as "order" of "order:4711", and is called from many goroutines. A multi-lock counts under its first name.
//
// Each class makes series of its own. So the first 100 classes keep their value, and later ones count as "other".
// Default: no such label.
func WithNames(class func(name string) string) Option {
	return func(m *Metrics) { m.classes.of = class }
}

// classes turns the names of locks into a limited number of values for the label redlock_name.
type classes struct {
	of func(name string) string // nil without WithNames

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
	return append(others, c.admit(valid(c.of(name))))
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

// first returns the name that a lease counts under.
func first(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return names[0]
}
