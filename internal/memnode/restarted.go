package memnode

// HasRestarted reports whether the node has had an earlier process. Init does not warn of a node that has not, so that
// users' tests stay quiet.
func (d dialer) HasRestarted() bool {
	d.n.mu.Lock()
	defer d.n.mu.Unlock()
	return d.n.processCount > 1
}
