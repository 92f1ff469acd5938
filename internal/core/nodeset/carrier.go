package nodeset

// This file lets the module's own packages reach into a Locker, without an exported name that would have to stay forever.

// Carrier gives the Locker that embeds it two private methods, which only [Of] and [CommandAPIOf] can call. Users'
// programs cannot import this package. API is a private type of the root package, which cannot be named here.
type Carrier[API any] struct {
	set *Set
	api API
}

// Carry returns a Carrier for s and api.
func Carry[API any](s *Set, api API) Carrier[API] { return Carrier[API]{s, api} }

func (c Carrier[API]) carriedSet() *Set { return c.set }

func (c Carrier[API]) carriedAPI() API { return c.api }

// Of returns the nodes of a Locker.
func Of(locker interface{ carriedSet() *Set }) *Set { return locker.carriedSet() }

// CommandAPIOf returns the methods that a Locker has only for the redlock command. They are in the root's command_support.go.
func CommandAPIOf[API any](locker interface{ carriedAPI() API }) API { return locker.carriedAPI() }
