package promredlock

import "sync"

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
	return append(others, c.admit(asText(c.of(name))))
}

// classify returns the class of a name, or "other" if the user's function panics. The Locker recovers and logs that panic
// in a hook, but during a scrape it would end the process.
func (c *classes) classify(name string) (class string) {
	if c.of == nil {
		return ""
	}

	defer func() {
		if recover() != nil {
			class = "other"
		}
	}()
	return c.admit(asText(c.of(name)))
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
