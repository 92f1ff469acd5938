package wire

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestHide_LeavesNoPartOfAPassword(t *testing.T) {
	for _, c := range []struct{ name, passwords, text, want string }{
		{"one begins with another", "staging staging-K7x2q", "a staging-K7x2q b staging c", "a * b * c"},
		{"one ends with another", "staging K7x2q-staging", "a K7x2q-staging b", "a * b"},
		{"one contains another", "staging K7-staging-x2q", "a K7-staging-x2q b", "a * b"},
		{"two overlap", "K7x2q x2qZ9", "a K7x2qZ9 b", "a * b"},
		{"one overlaps itself", "K7K7", "a K7K7K7 b", "a * b"},
		{"one is part of the replacement", "K7x2q password", "a K7x2q b", "a * b"},
		{"escaped in an address", "p/w p/w@K7", "a p%2Fw%40K7 b p%2Fw c", "a * b * c"},
		{"escaped in a query", "K7&x=2q", "a K7%26x%3D2q b", "a * b"},
		{"escaped in another way", "p/w", "redis://u:p%2fw@h", "redis://u:*@h"},
	} {
		for _, order := range []func([]string){slices.Sort[[]string], slices.Reverse[[]string]} {
			given := append(strings.Fields(c.passwords), "")
			order(given)
			var p Passwords
			p.Add(given...)

			got := p.Hide(c.text)

			require.Equal(t, strings.ReplaceAll(c.want, "*", hidden), got, c.name)
		}
	}
}

func TestHideInOutput_HidesAPasswordThatIsCut(t *testing.T) {
	var p Passwords
	p.Add("staging", "staging-K7x2q")

	require.Equal(t, hidden+" and "+hidden, p.HideInOutput("ing-K7x2q and staging-K7", true))
	require.Equal(t, "ing and "+hidden, p.HideInOutput("ing and stag", false), "the start is the program's own")
	require.Equal(t, "g and s", p.HideInOutput("g and s", true), "so little tells nothing")
}
