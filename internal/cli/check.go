package cli

import (
	"github.com/redlock-go/redlock"
)

// checkCmd reports on the nodes.
type checkCmd struct {
	Seal bool     `help:"Check nothing else, but seal each server that restarted or was promoted, so that its quarantine begins now and not with the next lock. It takes no lock, and may be repeated. Exit status: 0 all have their seals, in quarantine or not, 1 not."`
	Wait duration `help:"With --seal: how long to try again while a server is down, is loading its data or refuses its seal." default:"0s" placeholder:"D"`
}

// Run is for kong.
func (c *checkCmd) Run(a *app) error {
	switch {
	case c.Seal:
		return c.seal(a)
	case a.given["wait"]: // REDLOCK_WAIT may be there for run
		return &usageError{"--wait is for --seal; to wait until all nodes vote, repeat redlock check until it exits with 0"}
	}
	l, err := a.locker()
	if err != nil {
		return err
	}
	defer l.Close()
	reports := l.Check(a.ctx)
	sound := true
	rows := [][]string{{"NODE", "SEVERITY", "FINDING", "WHAT TO DO"}}
	for _, r := range reports {
		sound = sound && r.OK
		if len(r.Findings) == 0 {
			rows = append(rows, []string{r.Node, "sound", "", ""})
		}
		for _, f := range r.Findings {
			rows = append(rows, []string{r.Node, f.Severity.String(), f.What, f.Do})
		}
		if r.RoundTrip > 0 {
			rows = append(rows, []string{r.Node, redlock.Info.String(), "a round trip takes " + shortDuration(r.RoundTrip), ""})
		}
	}
	if a.flags.JSON {
		if err := a.printJSON(struct {
			Sound bool                 `json:"sound"`
			Nodes []redlock.NodeReport `json:"nodes"`
		}{sound, reports}); err != nil {
			return err
		}
	} else {
		a.table(rows)
	}
	if !sound {
		return exitError(exitFailed)
	}
	return nil
}
