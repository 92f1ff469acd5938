package redisconn

import (
	"slices"
	"sync"

	"github.com/redlock-go/redlock/internal/core/usercode"
)

// Shared is what the Dialers of one server, Sentinel group or Cluster keep between connections. Its zero value is
// ready.
type Shared struct {
	Gate usercode.Gate // for calls of the user's code

	mu       sync.Mutex
	answered []string // the addresses at which a Redis has answered, oldest first
}

// maxAnswered limits Shared.answered, since servers in containers get a new address with each start.
const maxAnswered = 1024

// noteAnswer records that a Redis has answered at d's address.
func (d *Dialer) noteAnswer() {
	s := d.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	if slices.Contains(s.answered, d.Options.Addr) {
		return
	}

	if len(s.answered) == maxAnswered {
		s.answered = s.answered[1:]
	}
	s.answered = append(s.answered, d.Options.Addr)
}

// hasAnswered reports whether a Redis has ever answered at d's address. It only selects the advice in the error of a
// failed connection: the port and the choice of TLS were right before, so advice on them would mislead.
func (d *Dialer) hasAnswered() bool {
	s := d.shared
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Contains(s.answered, d.Options.Addr)
}
