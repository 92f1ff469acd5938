package chaos

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/fault"
)

func TestConclude_BlamesALostKeyOnlyIfThatCanExcuseTheViolation(t *testing.T) {
	program := Config{Program: []string{"worker"}, Profile: Assume}
	faults := []FaultRecord{
		{AtMillis: 100, Kind: fault.KillAlways}, {AtMillis: 200, Kind: fault.KillEmpty},
		{AtMillis: 300, Kind: fault.FlushAll}, {AtMillis: 400, Kind: fault.Delay},
	}

	for name, c := range map[string]struct {
		config   Config
		scenario string
		violated []int64
		want     *FaultRecord
	}{
		"the last loss before it":     {program, "", []int64{500}, &faults[2]},
		"the first violation decides": {program, "", []int64{500, 250}, &faults[1]},
		"before any loss":             {program, "", []int64{150, 500}, nil},
		"no violation":                {program, "", nil, nil},
		"in a scenario":               {program, "restart", []int64{500}, nil},
		"redlock's own client":        {Config{Profile: Assume}, "", []int64{500}, nil},
		"that client in best effort":  {Config{Profile: Assume, BestEffort: true}, "", []int64{500}, &faults[2]},
		"a profile that expects it":   {Config{Program: program.Program, Profile: Beyond}, "", []int64{500}, nil},
	} {
		c.config.Dir = t.TempDir()
		run := Result{Scenario: c.scenario, Faults: faults}
		for _, at := range c.violated {
			run.Violations = append(run.Violations, Violation{AtMillis: at})
		}

		out, err := c.config.conclude(run, nil)

		require.NoError(t, err)
		require.Equal(t, c.want, out.KeyLoss, name)
	}
}
