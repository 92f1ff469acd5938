package lockkeys

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLasting_DropsAKeyThatMayHaveBeenSetAnew(t *testing.T) {
	earlier := Keys{{Name: "renewed", Expires: 3 * time.Second}, {Name: "anew", Expires: time.Second}, {Name: "bare"}}
	later := Keys{{Name: "renewed", Expires: 6 * time.Second}, {Name: "anew", Expires: 6 * time.Second}, {Name: "bare"}, {Name: "unseen"}}

	lasting := later.Lasting(earlier, 2*time.Second)

	require.Equal(t, []string{"renewed", "bare"}, lasting.Names())
}
