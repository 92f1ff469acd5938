package backend

// Names holds the keys of one lock.
type Names struct{ Key, LabelKey, MarkKey, FenceKey, QueueKey, EndsKey string }

// Locks returns how many locks the call is about: its own, and then those in c.Also.
func (c *Call) Locks() int { return 1 + len(c.Also) }

// Lock returns the keys of the call's i-th lock.
func (c *Call) Lock(i int) Names {
	if i > 0 {
		return c.Also[i-1]
	}
	return Names{c.Key, c.LabelKey, c.MarkKey, c.FenceKey, c.QueueKey, c.EndsKey}
}
