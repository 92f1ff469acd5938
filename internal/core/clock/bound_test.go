package clock

import (
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBoundsKeepTheSignAndEveryUsualValue(t *testing.T) {
	for i, c := range []struct{ got, want time.Duration }{
		{Bound(math.MinInt64), -Horizon}, {Bound(-1), -1}, {Bound(Horizon - 1), Horizon - 1}, {Bound(math.MaxInt64), Horizon},
		{Of(math.MinInt64, time.Second), -Horizon}, {Of(-3, time.Second), -3 * time.Second}, {Of(1<<53, time.Millisecond), Horizon},
		{Scale(time.Second, math.Inf(-1)), -Horizon}, {Scale(time.Second, 0.5), time.Second / 2}, {Scale(time.Second, 1e30), Horizon},
		{Scale(time.Second, math.NaN()), Horizon},
	} {
		require.Equal(t, c.want, c.got, i)
	}
}
