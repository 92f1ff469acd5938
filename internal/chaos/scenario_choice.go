package chaos

import (
	"errors"
	"fmt"
	"slices"
)

// This file says which scenarios [Config.Scenarios] chooses, and refuses a choice that cannot be played.

// The words in [Config.Scenarios] that stand for several scenarios. Those are not named by that: one that does not fit
// the servers or the program gets a row that says why, and does not count.
const (
	AllScenarios = "all"
	BugScenarios = "bugs" // all but those that every plain Redis lock fails
)

// ScenarioChoices returns all words that [Config.Scenarios] may have.
func ScenarioChoices() []string {
	return append([]string{BugScenarios, AllScenarios}, ScenarioNames()...)
}

// isNamed reports whether a scenario was asked for by its name.
func (c Config) isNamed(scenario string) bool { return slices.Contains(c.Scenarios, scenario) }

// isChosen reports whether a scenario gets a row.
func (c Config) isChosen(s *scenario) bool {
	if c.isNamed(s.name) || slices.Contains(c.Scenarios, AllScenarios) {
		return true
	}
	return slices.Contains(c.Scenarios, BugScenarios) && !s.losesKeys
}

// UsesNodeCommand reports whether the test has a part that runs NodeCommand.
func (c Config) UsesNodeCommand() bool {
	restart := scenarios[slices.Index(ScenarioNames(), "restart")]
	restarts := c.isChosen(restart) && restart.lacking(c) == ""
	hasUse := restarts || !c.ScenariosOnly
	return c.NodeCommand != "" && hasUse
}

// PlaysMoreOnAPlainServer reports whether the servers leave out a chosen scenario that one self-hosted server plays.
func (c Config) PlaysMoreOnAPlainServer() bool {
	plain := Config{Nodes: 1, Program: c.Program}
	return slices.ContainsFunc(scenarios, func(s *scenario) bool {
		return c.isChosen(s) && s.lacking(c) != "" && s.lacking(plain) == ""
	})
}

// CheckScenarios returns an error if Scenarios names one that is unknown, or that the run cannot play, or if
// nothing would use NodeCommand.
func (c Config) CheckScenarios() error {
	for _, name := range c.Scenarios {
		if !slices.Contains(ScenarioChoices(), name) {
			return fmt.Errorf("%q is not a scenario; choose %s, %s, or from %v", name, BugScenarios, AllScenarios, ScenarioNames())
		}
	}

	if c.NodeCommand != "" && !c.UsesNodeCommand() {
		return errors.New("only random faults and the scenario restart, on plain servers, use --allow-node-faults; add --for 60s for random faults")
	}

	for _, s := range scenarios {
		if need := s.lacking(c); need != "" && c.isNamed(s.name) {
			return fmt.Errorf("the scenario %s needs %s", s.name, need)
		}
	}
	return nil
}
