package chaos

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// tableOf plans the table of a choice, on one plain server.
func tableOf(choice string) table {
	rows, _ := Config{Nodes: 1, Scenarios: strings.Split(choice, ",")}.planTable()
	return rows
}

func TestChoice_BugsLeavesOutWhatEveryPlainLockFails(t *testing.T) {
	rows := tableOf("bugs")

	for _, s := range scenarios {
		require.Equal(t, s.losesKeys, rows.named(s.name) == nil, s.name)
	}
}

func TestChoice_BugsNamesNoScenario(t *testing.T) {
	c := Config{Nodes: 1, Scenarios: []string{BugScenarios}}

	rows, _ := c.planTable()

	require.NoError(t, c.CheckScenarios())
	require.False(t, slices.ContainsFunc(ScenarioNames(), c.isNamed))
	require.Equal(t, NotRun, rows.named("minority-holder").Verdict)
	require.False(t, rows.named("minority-holder").Counts)
}

func TestChoice_BugsCombinesWithOtherWords(t *testing.T) {
	require.Equal(t, tableOf("all"), tableOf("bugs,all"))
	require.Equal(t, tableOf("bugs"), tableOf("pause,bugs"))
	require.Len(t, tableOf("bugs,restart"), len(tableOf("bugs"))+1)
	require.True(t, tableOf("bugs,delete-key").named("delete-key").Counts)
}

func TestCheckScenarios_OffersBugsForAWrongName(t *testing.T) {
	err := Config{Nodes: 1, Scenarios: []string{"bug"}}.CheckScenarios()

	require.ErrorContains(t, err, `"bug" is not a scenario; choose bugs, all, or from [`)
}

func TestCheckScenarios_RefusesANodeCommandThatNothingUses(t *testing.T) {
	c := Config{URLs: []string{"a:1", "b:1", "c:1"}, NodeCommand: "true"}

	for choice, isUsed := range map[string]bool{"bugs": false, "bugs,restart": true, "all": true} {
		c.Scenarios = strings.Split(choice, ",")

		c.ScenariosOnly = true
		require.Equal(t, isUsed, c.CheckScenarios() == nil, choice)
		c.ScenariosOnly = false
		require.NoError(t, c.CheckScenarios(), "the random faults use it")
	}
}
