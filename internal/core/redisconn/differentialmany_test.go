package redisconn_test

import (
	"fmt"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// also gives some calls a second name.
func (w *twins) also(c *backend.Call) {
	if w.rnd.IntN(4) > 0 {
		return
	}
	key := fmt.Sprint("lock:", w.rnd.IntN(4))
	if key == c.Key {
		return
	}
	c.Also = []backend.Names{{
		Key: key, LabelKey: backend.LabelKey(key), MarkKey: backend.MarkKey(key, c.Token), FenceKey: backend.FencePrefix + key,
		QueueKey: backend.QueuePrefix + key, EndsKey: backend.EndsPrefix + key,
	}}
}
