package sentinel

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file asks one sentinel about the group, over a connection that is regularly replaced, and reads its reply.

// Report is one sentinel's reply about a group.
type Report struct {
	ID        string        // the sentinel's own ID
	Known     bool          // the sentinel monitors a master with the group's name
	Forgot    bool          // Known is false, but nothing suggests that the name is wrong
	Master    string        // the master's address; for an endpoint, the server's ID
	RunID     string        // of the process watched there; "" unless Sight is Sees, and for an endpoint or minisentinel
	Sight     Sight         // whether the sentinel knows that process
	Epoch     int64         // the group's config epoch
	Age       time.Duration // how long the sentinel has seen this server as the master
	Quorum    int           // how many sentinels it needs to declare the master down; 0 if not shown
	Replaces  string        // the address of the master that the sentinel is failing over; "" if it leads no failover
	isDouble  bool          // the sentinel is minisentinel, which shows only Known and Master
	peerIDs   []string      // IDs of the other sentinels that it knows
	peerAddrs []string      // addresses of those sentinels
}

// AddPeer records that the sentinel lists another one. Either id or addr may be empty.
func (r *Report) AddPeer(id, addr string) {
	if id != "" {
		r.peerIDs = append(r.peerIDs, id)
	}
	if addr != "" {
		r.peerAddrs = append(r.peerAddrs, addr)
	}
}

// knowsTooFew reports whether the sentinel knows fewer sentinels, itself included, than its quorum. The group is then
// larger than the sentinel says. Sentinels remember those that are down, so an outage does not cause this.
func (r Report) knowsTooFew() bool { return 1+len(r.peerIDs) < r.Quorum }

// A sentinel's address can move like a master's. The old sentinel may run on, with the same ID as the new one, and would
// then count in a second majority for as long as a client keeps its connection (hazard H12).
const (
	// redialEvery is for how long a connection is used before a new one is tried. With trust.ConfirmationTTL it must stay
	// below trust.DeposedFor.
	redialEvery = 5 * time.Second
	// maxRedial limits that try, so that a name server that hangs does not let the last confirmation expire.
	maxRedial = trust.ConfirmationTTL / 3
)

// sentinelConn is a connection to a sentinel.
type sentinelConn struct {
	*redisconn.Client
	dialled time.Time // when its address was last dialled, even in vain
}

func (c *sentinelConn) isRedialDue() bool {
	byWallClock := time.Since(c.dialled.Round(0)) // the monotonic clock misses a suspend
	return max(time.Since(c.dialled), byWallClock) >= redialEvery
}

// Ask queries the sentinel at addr about the named group. It uses the idle connection if there is one, and a new
// connection if that is due, or if the idle one fails with anything but a timeout.
func (w *Redis) Ask(ctx context.Context, addr, name string, timeout time.Duration) (Report, error) {
	askAnew := func(ctx context.Context) (Report, error) { return w.dialAndAsk(ctx, addr, name, timeout) }
	conn := w.takeIdle(addr)
	if conn == nil {
		return askAnew(ctx)
	}

	// If the new connection fails, the old one goes on: an outage of DNS or a changed password must not end the leases.
	if conn.isRedialDue() {
		conn.dialled = time.Now()
		limited, cancel := context.WithTimeout(ctx, maxRedial)
		defer cancel()
		report, err := hedge.InTime(limited, askAnew)
		if err == nil {
			conn.Close()
			return report, nil
		}
	}

	report, err := w.askAndKeep(ctx, conn, addr, name)
	if err == nil || diag.IsTimeout(err) || ctx.Err() != nil {
		return report, err
	}
	return askAnew(ctx)
}

func (w *Redis) dialAndAsk(ctx context.Context, addr, name string, timeout time.Duration) (Report, error) {
	dialled := time.Now()
	client, err := w.dialer(w.Sentinel, addr).Connect(ctx, timeout)
	if err != nil {
		return Report{}, Refusal(err)
	}
	return w.askAndKeep(ctx, &sentinelConn{client, dialled}, addr, name)
}

// askSentinel returns a sentinel's report on the named group. The master's address comes from GET-MASTER-ADDR-BY-NAME,
// as in other clients, because during a failover that command is updated before SENTINEL MASTER. takesDouble says
// that minisentinel may answer.
func askSentinel(ctx context.Context, conn *redisconn.Client, name string, takesDouble bool) (report Report, err error) {
	id := redis.NewStringCmd(ctx, "sentinel", "myid")
	addr := redis.NewStringSliceCmd(ctx, "sentinel", "get-master-addr-by-name", name)
	master := redis.NewMapStringStringCmd(ctx, "sentinel", "master", name)
	others := redis.NewSliceCmd(ctx, "sentinel", "sentinels", name)
	commands := []redis.Cmder{id, addr, master, others}
	for _, cmd := range commands {
		cmd.SetErr(errUnread)
	}
	batchErr := conn.Run(ctx, commands...)

	report.isDouble = takesDouble && isDoubleRefusal(id.Err())
	if err := id.Err(); err != nil && !report.isDouble {
		return report, Refusal(cmp.Or(batchErr, err))
	}
	report.ID = id.Val()

	switch err := addr.Err(); {
	case errors.Is(err, redis.Nil):
		return report, nil // the sentinel does not monitor this name, so Known stays false
	case err != nil:
		return report, Refusal(err)
	case len(addr.Val()) != 2:
		return report, errors.New("SENTINEL GET-MASTER-ADDR-BY-NAME returned a reply in an unknown format")
	}
	report.Known = true
	report.Master = net.JoinHostPort(addr.Val()[0], addr.Val()[1])

	if report.isDouble {
		report.Age = clock.Longest
		return report, nil
	}
	if err := errors.Join(master.Err(), others.Err()); err != nil {
		return Report{}, Refusal(err)
	}

	report.Epoch, err = strconv.ParseInt(master.Val()["config-epoch"], 10, 64)
	if err != nil {
		return report, errors.New("SENTINEL MASTER shows no config-epoch")
	}

	// role-reported-time is how long the sentinel has seen this server as a master. Every failover resets it, and so
	// does the sentinel's own restart.
	age, err := strconv.ParseInt(master.Val()["role-reported-time"], 10, 64)
	if err != nil {
		return report, errors.New("SENTINEL MASTER shows no role-reported-time")
	}
	if age < 0 { // a sentinel times its own checks by that clock, so its view may be stale
		return report, errors.New("its clock was set back to before it first saw the master, so restart this sentinel")
	}

	// The leader of a failover names the new master while SENTINEL MASTER still describes the old one. The age and the
	// run_id of the old master must not pass for those of the new one.
	described := net.JoinHostPort(master.Val()["ip"], master.Val()["port"])
	report.Sight = Blank
	if described == report.Master {
		report.Age = clock.Of(age, time.Millisecond)
		report.RunID = master.Val()["runid"]
		report.Sight = sightOf(master.Val(), report.Age)
	}
	if slices.Contains(strings.Split(master.Val()["flags"], ","), "failover_in_progress") {
		report.Replaces = described
	}
	report.Quorum, _ = strconv.Atoi(master.Val()["quorum"]) // 0 without one

	for _, v := range others.Val() {
		f := parsePairs(v)
		peerAddr := ""
		if f["ip"] != "" && f["port"] != "" {
			peerAddr = net.JoinHostPort(f["ip"], f["port"])
		}
		report.AddPeer(f["runid"], peerAddr)
	}
	return report, nil
}
