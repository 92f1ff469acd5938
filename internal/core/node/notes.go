package node

// This file is how a Voter tells others what happened to its node.

// need tells that a bucket wants a seal.
func (v *Voter) need() {
	if v.OnNeed != nil && v.needs.Load() {
		v.OnNeed()
	}
}

// takeNotes collects, under the mutex, what the shell has to tell.
func (v *Voter) takeNotes() (notes []Note, asked bool) {
	v.Open.Store(v.State.Open > 0)
	notes, v.State.Notes = v.State.Notes, nil
	asked, v.State.AskedLast = v.State.AskedLast, false
	v.needs.Store(v.State.NeedSeal)
	return notes, asked
}

// tell acts on what takeNotes collected. The mutex is not held.
func (v *Voter) tell(notes []Note, asked bool) {
	for _, n := range notes {
		if n.Old {
			v.inquire()
			continue
		}
		v.OnNote(v, n)
	}
	if asked {
		v.OnAsked()
	}
	v.need()
}
