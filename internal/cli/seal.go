package cli

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
)

// sealJSON is what check --seal --json prints.
type sealJSON struct {
	Complete bool           `json:"complete"` // no node needs a seal any more
	Nodes    []sealNodeJSON `json:"nodes"`
}

type sealNodeJSON struct {
	Node         string `json:"node"`
	Sealed       bool   `json:"sealed"` // during this call
	Quarantine   string `json:"quarantine,omitempty"`
	QuarantineMS *int64 `json:"quarantine_ms,omitempty"`
	Error        string `json:"error,omitempty"`
}

// String says what was done to the node.
func (n sealNodeJSON) String() string {
	text := "nothing to do: already sealed"
	switch {
	case n.Error != "" && n.Sealed:
		return "only some of its buckets were sealed: " + n.Error
	case n.Error != "":
		return "not sealed: " + n.Error
	case n.Sealed:
		text = "sealed now"
	}
	if n.Quarantine != "" {
		text += "; its quarantine ends in " + n.Quarantine
	}
	return text
}

// seal implements check --seal. Failures go to the standard error, so that a cron job can discard the standard output.
func (c *checkCmd) seal(a *app) error {
	l, err := a.locker(redlock.WithLogger(logTo(io.Discard))) // the log would report failures that a retry has overcome
	if err != nil {
		return err
	}
	defer l.Close()
	reports, err := l.Seal(a.ctx, time.Duration(c.Wait))
	if reports == nil {
		return err
	}
	out := sealJSON{Complete: err == nil}
	for _, r := range reports {
		n := sealNodeJSON{Node: r.Node, Sealed: r.Sealed}
		if r.Quarantine > 0 {
			n.Quarantine, n.QuarantineMS = r.Quarantine.Round(time.Millisecond).String(), millis(r.Quarantine)
		}
		if r.Err != nil {
			n.Error = strings.TrimPrefix(r.Err.Error(), "redlock: ")
		}
		out.Nodes = append(out.Nodes, n)
		switch {
		case a.flags.JSON:
		case r.Err != nil:
			fmt.Fprintf(a.stderr, "redlock: %s: %v\n", n.Node, n)
		case a.flags.TestMode:
			fmt.Fprintf(a.stdout, "%s: %s\n", n.Node, noSealsInTestMode)
		default:
			fmt.Fprintf(a.stdout, "%s: %v\n", n.Node, n)
		}
	}
	if a.flags.JSON {
		if err := a.printJSON(out); err != nil {
			return err
		}
	}
	if !out.Complete {
		return exitError(exitFailed)
	}
	return nil
}
