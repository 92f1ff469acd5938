package chaos

import (
	"errors"
	"fmt"
	"slices"

	"github.com/redlock-go/redlock/internal/chaos/fault"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file has the profiles of the random faults, and refuses settings that do not go together. A2 to A4 are the
// assumptions of docs/assumptions.md.

// Profile says what the run is to show.
type Profile string

// The profiles. Assume breaks what the lock is made for, also on a majority of the nodes, and no rule may be broken.
// The others break an assumption of the promise, each on a majority of the nodes at once. The judge has to see two
// holders, or it would see nothing.
const (
	Assume        Profile = "assume"
	Beyond        Profile = "beyond"        // all of the following in turn, without quarantine
	BeyondForget  Profile = "beyond-forget" // nodes lose their data, and clients skip the quarantine (A3)
	BeyondClock   Profile = "beyond-clock"  // clocks are put forward while leases stand (A2)
	BeyondDeletes Profile = "beyond-delete" // somebody else deletes the keys (A4)
)

// Profiles are all of them.
func Profiles() []Profile { return []Profile{Assume, Beyond, BeyondForget, BeyondClock, BeyondDeletes} }

// beyondKinds returns the faults that a profile other than Assume makes on a majority, in turn. Each takes away the
// keys of a held lock. Where there are replicas, that needs the promotion of one that lags.
func (c Config) beyondKinds() []fault.Kind {
	if c.replicated() && c.Profile == BeyondForget {
		return []fault.Kind{fault.LaggingReplica}
	}

	switch c.Profile {
	case Beyond:
		return []fault.Kind{fault.DeleteKeys, fault.KillEmpty, fault.ClockForward, fault.FlushAll}
	case BeyondForget:
		return []fault.Kind{fault.KillEmpty, fault.FlushAll}
	case BeyondClock:
		return []fault.Kind{fault.ClockForward}
	case BeyondDeletes:
		return []fault.Kind{fault.DeleteKeys}
	default:
		return nil
	}
}

// bestEffort reports whether the clients skip the quarantine. The other "beyond" profiles keep it, since it does not
// help against their faults.
func (p Profile) bestEffort() bool { return p == Beyond || p == BeyondForget }

// checkProfile refuses a profile that cannot be run.
func (c Config) checkProfile() error {
	switch {
	case !slices.Contains(Profiles(), c.Profile):
		return fmt.Errorf("chaos: unknown profile %q; choose from %v", c.Profile, Profiles())
	case c.Profile != Assume && !c.isSelfHosted():
		return fmt.Errorf("chaos: profile %s damages a majority of the nodes, so it needs self-hosted servers", c.Profile)
	case c.replicated() && c.Profile != Assume && c.Profile != BeyondForget:
		return fmt.Errorf("chaos: profile %s needs plain masters; with replicas, use %s or %s", c.Profile, Assume, BeyondForget)
	}
	return nil
}

// CheckCacheMode returns an error if the run needs what cache mode refuses or prevents.
func (c Config) CheckCacheMode() error {
	switch {
	case !c.CacheMode:
	case c.BestEffort:
		return errors.New("--cache-mode cannot be combined with --best-effort, which has no quarantine for a lost ledger; leave one out")
	case c.Profile.bestEffort():
		return fmt.Errorf("--profile %s needs best effort, which cache mode refuses; leave --cache-mode out, or use %s", c.Profile, BeyondClock)
	case c.Profile == BeyondDeletes:
		return fmt.Errorf("--profile %s expects two holders, but cache mode restores a deleted key; leave --cache-mode out, or use %s", c.Profile, BeyondClock)
	}
	return nil
}

// checkDeployment refuses a deployment that is unknown, or chosen for a user's nodes.
func (c Config) checkDeployment() error {
	switch {
	case !slices.Contains(testbed.Deployments(), c.Deployment):
		return fmt.Errorf("chaos: unknown deployment %q; choose from %v", c.Deployment, testbed.Deployments())
	case c.replicated() && !c.isSelfHosted():
		return errors.New("chaos: a deployment can be chosen only for self-hosted servers")
	}
	return nil
}
