package released_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// exceptions maps a released fact to the fact that replaces it, or to waived.
type exceptions map[string]string

const waived = "-"

func readExceptions(t *testing.T) exceptions {
	t.Helper()
	except, problems := parseExceptions(read(t, "except.txt"), read(t, absolute(t, *source, "docs", "upgrading.md")))
	report(t, problems)
	return except
}

func parseExceptions(text, notes string) (except exceptions, problems []string) {
	squeeze := func(s string) string { return strings.Join(strings.Fields(s), " ") }
	except = make(exceptions)
	for _, line := range lines(text) {
		cells := strings.Split(squeeze(line), " | ")
		if len(cells) != 3 {
			problems = append(problems, "except.txt: a row needs three cells: "+line)
			continue
		}
		if !strings.Contains(squeeze(notes), cells[2]) {
			problems = append(problems, fmt.Sprintf("except.txt: docs/upgrading.md does not tell users of %q: it lacks %q", cells[0], cells[2]))
		}
		except[cells[0]] = cells[1]
	}
	return except, problems
}

// broken returns the released facts, or their replacements, that are not present.
func (e exceptions) broken(released, present []string) (problems []string) {
	for _, fact := range released {
		switch now, excepted := e[fact]; {
		case now == waived:
		case excepted && !slices.Contains(present, now):
			problems = append(problems, "in except.txt, and not true: "+now)
		case !excepted && !slices.Contains(present, fact):
			problems = append(problems, "released, and no longer true: "+fact)
		}
	}
	return problems
}

func TestExceptionsRejectBadInput(t *testing.T) {
	for _, row := range []string{"a | b", "a | b | ", "a | b | untold"} {
		_, problems := parseExceptions(row, "told")
		require.Len(t, problems, 1, row)
	}
	except, problems := parseExceptions("a   | b | is told\nc | - | told", "it is\n  told")
	require.Empty(t, problems)
	released := []string{"a", "c", "d"}
	require.Empty(t, except.broken(released, []string{"b", "d", "new"}))
	require.Len(t, except.broken(released, []string{"b"}), 1, "a fact is gone")
	require.Len(t, except.broken(released, released), 1, "changing it back is a second break")
}
