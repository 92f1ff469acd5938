package marker

import (
	"context"
	"strings"
	"time"
)

// rests begins the note of a pause. Any other one is of a holder who has not released the name.
const rests = "pause "

// Tenancy is the note that a holder leaves until it releases the name.
type Tenancy struct {
	Note
	Mark string
}

// Enter notes the holder of the lock. If the last one never left it begins a pause instead, and
// says how much is left of it, as of one that others began.
func (t *Tenancy) Enter(ctx context.Context, pause time.Duration) (left time.Duration, err error) {
	s, err := t.look(ctx)
	if err != nil {
		return 0, err
	}
	mark, ttl := t.Mark, Longest
	switch {
	case s.by+s.empty < t.set.Majority:
		return 0, t.set.NoMajority(t.name, s.by+s.empty, s.nodes)
	case strings.HasPrefix(s.mark, rests):
		return s.left, nil
	case s.mark != "" && s.mark != t.Mark:
		mark, ttl, left = rests+t.Mark, pause, pause
	}
	err = t.Write(ctx, mark, ttl)
	if err != nil {
		_ = t.TakeBack(context.WithoutCancel(ctx), t.Mark)
	} else if left > 0 {
		_ = t.TakeBack(ctx, s.mark) // from a node that takes no writes for want of memory, too: else there would be a pause after the pause
	}
	return left, err
}
