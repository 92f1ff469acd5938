package backend

// Names holds the keys of one lock.
type Names struct{ Key, LabelKey, MarkKey, FenceKey, WakeKey, QueueKey, EndsKey string }

// Names returns the keys of all locks of the call: its own, and then those in c.Also.
func (c *Call) Names() []Names {
	all := append(make([]Names, 0, 1+len(c.Also)), Names{c.Key, c.LabelKey, c.MarkKey, c.FenceKey, c.WakeKey, c.QueueKey, c.EndsKey})
	return append(all, c.Also...)
}
