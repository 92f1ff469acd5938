package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/change"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file implements check --seal. A node that has lost its data begins its quarantine only when it is sealed again,
// which otherwise waits for a client to notice the loss. Between two cron jobs there may be no client.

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

	reports, err := change.SealAll(a.ctx, nodeset.Of(l), time.Duration(c.Wait), c.guardSettings(a))
	if err != nil {
		return err
	}

	out := sealJSON{Complete: true}
	for _, r := range reports {
		n := sealNodeJSON{Node: r.Node, Sealed: r.Sealed}
		if r.Quarantine > 0 {
			n.Quarantine = r.Quarantine.Round(time.Millisecond).String()
			n.QuarantineMS = millis(r.Quarantine)
		}
		if r.Err != nil {
			out.Complete = false
			n.Error = strings.TrimPrefix(r.Err.Error(), "redlock: ")
		}
		out.Nodes = append(out.Nodes, n)

		switch {
		case a.flags.JSON: // all nodes are printed together below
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

// guardSettings returns the function that decides whether to write seals when no node has one, or nil if that is safe.
// The seals are the only record of a deployment's settings. Once all are lost, this command's defaults could lock the
// clients out, and make the quarantine too short for their leases.
func (c *checkCmd) guardSettings(a *app) func() error {
	missing := slices.DeleteFunc([]string{"max-ttl", "list-version"}, a.isSet)
	if len(missing) == 0 || a.flags.TestMode {
		return nil
	}

	for i, flag := range missing {
		missing[i] = fmt.Sprintf("--%s (%s)", flag, config.Name(flag))
	}
	give := "give the clients' " + strings.Join(missing, " and ")
	own := fmt.Sprintf("--max-ttl %v --list-version %d", time.Duration(a.flags.MaxTTL), a.flags.ListVersion)

	return func() error {
		if c.NoDefaults {
			return fmt.Errorf("no node has a seal that shows the deployment's settings; %s, and --cache-mode or --best-effort if they use it. "+
				"Clients that set nothing have a max TTL of 10s and the list version 0", give)
		}
		fmt.Fprintf(a.stderr, "redlock: warning: sealing from defaults (%s), since no node has a seal; "+
			"clients with other settings will be refused. Add --no-defaults, and %s\n", own, give)
		return nil
	}
}
