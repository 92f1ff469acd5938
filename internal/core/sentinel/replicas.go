package sentinel

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file finds out for Locker.Check whether the sentinels could promote a replica. The master's INFO does not tell:
// a replica can be in sync, and yet be out of the sentinels' reach.

// The limits by which a sentinel chooses a replica, from sentinelSelectSlave in Redis's sentinel.c.
const (
	maxPingAge        = 5 * time.Second
	maxInfoAge        = 30 * time.Second
	maxLinkDownFactor = 10 // times down-after-milliseconds
)

// replicaView is what one sentinel shows of its replicas. The zero value shows nothing.
type replicaView struct {
	mayPromote bool
	unfit      map[string]string // by a replica's address, why the sentinel would not promote it
}

// FindUnfitReplicas asks the sentinels that answered in c for their replicas. If no sentinel could promote one, it
// returns each replica's address with the reason, sorted. It returns none for a group without replicas, and ignores a
// sentinel that refuses the question.
func (w *Watch) FindUnfitReplicas(ctx context.Context, c *Census) ([]string, error) {
	wire, ok := w.wire.(*Redis)
	if !ok {
		return nil, nil
	}

	views := make([]replicaView, len(c.members))
	errs := make([]error, len(c.members))
	var queries sync.WaitGroup
	for i, addr := range c.members {
		queries.Go(func() { views[i], errs[i] = wire.askForReplicas(ctx, addr, c.Name, w.timeout) })
	}
	queries.Wait()
	return mergeReplicaViews(views, cmp.Or(errs...))
}

// mergeReplicaViews returns the result of FindUnfitReplicas. err is that of a sentinel that did not answer.
func mergeReplicaViews(views []replicaView, err error) ([]string, error) {
	// The sentinels elect another leader after each failed try, so one that can promote is enough.
	if slices.ContainsFunc(views, func(v replicaView) bool { return v.mayPromote }) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var unfit []string
	seen := make(map[string]bool)
	for _, v := range views {
		for addr, why := range v.unfit {
			if !seen[addr] {
				unfit = append(unfit, addr+" "+why)
			}
			seen[addr] = true
		}
	}
	slices.Sort(unfit)
	return unfit, nil
}

// askForReplicas queries the sentinel at addr over a new connection, which leaves those of the lookups alone.
func (w *Redis) askForReplicas(ctx context.Context, addr, name string, timeout time.Duration) (replicaView, error) {
	conn, err := w.dialer(w.Sentinel, addr).Connect(ctx, timeout)
	if err != nil {
		return replicaView{}, Refusal(err)
	}
	defer conn.Close()

	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	replicas := redis.NewSliceCmd(ctx, "sentinel", "replicas", name)
	master.SetErr(errUnread)
	replicas.SetErr(errUnread)
	err = cmp.Or(conn.Run(ctx, master, replicas), master.Err(), replicas.Err())
	if _, isRefused := errtype.As[redis.Error](err); isRefused {
		return replicaView{}, nil // locks work for a user who may not run SENTINEL REPLICAS
	}
	if err != nil {
		return replicaView{}, Refusal(err)
	}

	var listed []map[string]string
	for _, v := range replicas.Val() {
		listed = append(listed, parsePairs(v))
	}
	return judgeReplicas(master.Val(), listed), nil
}

// judgeReplicas returns the view in the fields of SENTINEL MASTER and SENTINEL REPLICAS.
func judgeReplicas(master map[string]string, replicas []map[string]string) replicaView {
	// A replica with replica-announced no is counted but not listed, and can be promoted.
	count, _ := strconv.Atoi(master["num-slaves"])
	if count > len(replicas) || hasFlag(master, "failover_in_progress") {
		return replicaView{mayPromote: true}
	}

	unfit := make(map[string]string)
	for _, replica := range replicas {
		why := whyUnfit(master, replica)
		if why == "" {
			return replicaView{mayPromote: true}
		}
		unfit[replica["name"]] = why
	}
	return replicaView{unfit: unfit}
}

// whyUnfit returns why a sentinel would not promote a replica, or "" if it would.
func whyUnfit(master, replica map[string]string) string {
	// Until the first INFO, which has the run_id, role-reported-time is for how long the sentinel has known the replica.
	infoAge := millisIn(replica, "info-refresh")
	if replica["runid"] == "" {
		infoAge = millisIn(replica, "role-reported-time")
	}
	maxLinkDown := millisIn(master, "s-down-time") + clock.Scale(millisIn(master, "down-after-milliseconds"), maxLinkDownFactor)

	// The flag "disconnected" is left out: every replica has it for a moment after its discovery and after a failover.
	// If it lasts, the last ping grows old.
	switch {
	case hasFlag(replica, "s_down"), millisIn(replica, "last-ok-ping-reply") > maxPingAge:
		return "does not answer them"
	case replica["slave-priority"] == "0":
		return "has replica-priority 0"
	case infoAge > maxInfoAge:
		return "does not answer their INFO"
	case millisIn(replica, "master-link-down-time") > maxLinkDown:
		return "has been cut off from the master for too long"
	}
	return ""
}

func hasFlag(fields map[string]string, flag string) bool {
	return slices.Contains(strings.Split(fields["flags"], ","), flag)
}

// millisIn returns a field that counts milliseconds, or 0 if there is none.
func millisIn(fields map[string]string, name string) time.Duration {
	n, _ := strconv.ParseInt(fields[name], 10, 64)
	return clock.Of(n, time.Millisecond)
}
