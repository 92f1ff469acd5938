package cli

import (
	"time"

	"github.com/redlock-go/redlock/internal/core/config"
)

// duration is a time.Duration that insists on its unit.
type duration time.Duration

// UnmarshalText reads a duration with a unit, as 300ms, 1m30s or 1d.
func (d *duration) UnmarshalText(text []byte) error {
	v, err := config.Duration(string(text))
	if err != nil {
		return err
	}
	*d = duration(v)
	return nil
}
