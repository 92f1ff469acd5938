package testbed

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/wire"
)

func TestTail_ShowsNoPartOfAPasswordThatItCuts(t *testing.T) {
	var secrets wire.Passwords
	secrets.Add("staging-K7x2q")

	// The first length cuts the password in End, and the second in Write.
	for _, kept := range []int{2000, tailSize} {
		var tail Tail

		fmt.Fprint(&tail, "staging-K7x2q", strings.Repeat(".", kept-len("K7x2q")))

		require.NotContains(t, tail.All(secrets)+tail.End(secrets), "K7x2q", kept)
	}
}
