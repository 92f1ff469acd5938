package trust

// This file records what the program does with the Locker, which decides whether this client may write seals at all.

// EnableSealing allows the States to seal nodes, also empty ones that an idle Locker has left alone. It is called
// when a lock is requested.
func (m *Membership) EnableSealing() {
	// Every acquire comes here, and loads do not contend as stores would.
	if !m.sealingEnabled.Load() {
		m.sealingEnabled.Store(true)
	}
	m.RecordUse()
}

// IsSealingEnabled reports whether EnableSealing has been called.
func (m *Membership) IsSealingEnabled() bool { return m.sealingEnabled.Load() }

// BeginManualSeal stops the States from sealing nodes until EndManualSeal is called. Code that writes seals itself
// must call it, or a State may be first and begin a quarantine.
func (m *Membership) BeginManualSeal() { m.manualSeals.Add(1) }

// EndManualSeal undoes one call of BeginManualSeal.
func (m *Membership) EndManualSeal() { m.manualSeals.Add(-1) }

// RecordIdle records that the Locker is connecting although nobody uses it. Until its next use it gives no empty server a
// seal: its settings may be outdated, and the first seal decides those of the deployment.
func (m *Membership) RecordIdle() { m.isIdle.Store(m.IsSealingEnabled() && m.settings.HasQuarantine()) }

// RecordUse records that the program has made a call.
func (m *Membership) RecordUse() {
	// Every call comes here, and loads do not contend as stores would.
	if m.isIdle.Load() {
		m.isIdle.Store(false)
	}
}

// mayRewriteSeal reports whether a State may rewrite a valid seal.
func (m *Membership) mayRewriteSeal() bool {
	return m.letsStatesSeal() && m.settings.HasQuarantine()
}

// letsStatesSeal reports whether sealing is enabled, and no InitForce or change of the nodes or settings is in progress.
func (m *Membership) letsStatesSeal() bool {
	return m.sealingEnabled.Load() && m.manualSeals.Load() == 0
}
