package nodeset

// Carrier gives the type that embeds it a private method, by which [Of] finds its Set. Users' programs cannot call either.
type Carrier struct{ set *Set }

// Carry returns a Carrier for s.
func Carry(s *Set) Carrier { return Carrier{s} }

func (c Carrier) carried() *Set { return c.set }

// Of returns the nodes of a Locker.
func Of(locker interface{ carried() *Set }) *Set { return locker.carried() }
