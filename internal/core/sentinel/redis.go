package sentinel

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/config"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
	"github.com/redlock-go/redlock/internal/core/hedge"
	"github.com/redlock-go/redlock/internal/core/redisconn"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// Redis is the [Wire] to real sentinels and masters. Each Watch has its own copy, which keeps a connection to each
// sentinel.
type Redis struct {
	Master, Sentinel redis.Options
	shared           redisconn.Shared
	testMode         bool        // doubles may play the group (double.go)
	isNameProven     func() bool // reports whether a master was ever found under the group's name

	mu     sync.Mutex
	idle   map[string]*sentinelConn // by sentinel address; a connection is removed while in use
	closed bool
}

func (w *Redis) dialer(base redis.Options, addr string) *redisconn.Dialer {
	base.Addr = addr
	return redisconn.New(&base).Sharing(&w.shared)
}

// Dial connects to a master.
func (w *Redis) Dial(ctx context.Context, addr string, timeout time.Duration) (backend.Conn, error) {
	return w.dialer(w.Master, addr).Dial(ctx, timeout)
}

// ListenMaster subscribes to a channel on the master at addr.
func (w *Redis) ListenMaster(ctx context.Context, addr, channel string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Master, addr).Listen(ctx, channel, timeout)
}

// Listen subscribes to +switch-master on the sentinel at addr.
func (w *Redis) Listen(ctx context.Context, addr string, timeout time.Duration) (backend.Subscription, error) {
	return w.dialer(w.Sentinel, addr).Listen(ctx, "+switch-master", timeout)
}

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

// takeIdle removes and returns the idle connection to a sentinel. It returns nil if there is none.
func (w *Redis) takeIdle(addr string) *sentinelConn {
	w.mu.Lock()
	defer w.mu.Unlock()

	conn := w.idle[addr]
	delete(w.idle, addr)
	return conn
}

// askAndKeep queries a sentinel over conn, and keeps conn if the sentinel knows the group and enough of its
// sentinels. Otherwise it closes conn, since a new connection to the same address may reach another sentinel.
func (w *Redis) askAndKeep(ctx context.Context, conn *sentinelConn, addr, name string) (Report, error) {
	report, err := askSentinel(ctx, conn.Client, name, w.testMode)
	if err == nil && !report.Known {
		report.Forgot, err = w.hasForgotten(ctx, conn.Client, name)
	}
	if err != nil || !report.Known || report.knowsTooFew() {
		conn.Close()
		return report, err
	}

	// A query that overlapped with this one may have stored its connection first. The limit has room for the seeds and
	// the discovered sentinels.
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed || w.idle[addr] != nil || len(w.idle) >= 2*MaxSentinels {
		conn.Close()
	} else {
		w.idle[addr] = conn
	}
	return report, nil
}

// hasForgotten reports whether a sentinel that does not monitor the group has a passing fault, as while an operator
// removes the group and adds it again. If not, the name is taken for the user's mistake. It asks over conn, since a new
// connection may reach another sentinel.
func (w *Redis) hasForgotten(ctx context.Context, conn *redisconn.Client, name string) (bool, error) {
	if w.isNameProven() {
		return true, nil
	}

	masters := redis.NewSliceCmd(ctx, "sentinel", "masters")
	masters.SetErr(errUnread)
	err := cmp.Or(conn.Run(ctx, masters), masters.Err())
	if _, isRefused := errtype.As[redis.Error](err); isRefused {
		return false, nil // the ACL that an older redlock acl printed does not allow SENTINEL MASTERS
	}
	if err != nil {
		return false, Refusal(err)
	}

	return !listsOnlyOthers(masters.Val(), name), nil
}

// listsOnlyOthers reports whether a reply to SENTINEL MASTERS has groups, but not the named one. That may have been added
// since the sentinel denied it.
func listsOnlyOthers(masters []any, name string) bool {
	hasName := slices.ContainsFunc(masters, func(m any) bool { return parsePairs(m)["name"] == name })
	return len(masters) > 0 && !hasName
}

func (w *Redis) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	for _, conn := range w.idle {
		conn.Close()
	}
}

// errUnread marks a command whose reply was not read. After some replies, go-redis returns an error for the batch but
// sets none on the command.
var errUnread = errors.New("redlock: no reply")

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

// parsePairs converts a flat list of names and values to a map.
func parsePairs(v any) map[string]string {
	list, _ := v.([]any)
	m := make(map[string]string, len(list)/2)
	for i := 0; i+1 < len(list); i += 2 {
		k, _ := list[i].(string)
		m[k], _ = list[i+1].(string)
	}
	return m
}

// RightsAdvice begins the advice for a sentinel user that lacks ACL rights.
const RightsAdvice = diag.SentinelRightsAdvice

// Refusal adds advice to an error from a sentinel. Errors that waiting does not fix become a [diag.Config].
func Refusal(err error) error {
	err = backend.WithoutArgs(err)
	if err == nil {
		return nil
	}
	where := " as " + diag.ForReader("SentinelPassword, or in an address as sentinel_password, or for FromEnv in ", "sentinel_password in the address, or in ") + config.SentinelPassword

	// The first match wins, so the specific texts come before "unknown command".
	for _, rule := range [...]struct {
		word string
		kind diag.Kind
		do   string
	}{
		{"WRONGPASS", diag.NoAccess, "give the sentinels' own user and password" + where + diag.LateSecret()},
		{"NOAUTH", diag.NoAccess, "the sentinel requires a password of its own; give it" + where},
		{"NOPERM", diag.NoRight, diag.SentinelAdvice(err.Error())},
		{"invalid password", diag.NoAccess, "give the sentinels' own password" + where + diag.LateSecret()},
		{"without any password configured", diag.NoAccess, "the sentinel has no password; give none for the sentinels"},
		{"Unknown sentinel subcommand", diag.NoCommand, "sentinels of Redis 6.2 or newer are needed, for SENTINEL MYID; upgrade the sentinels, even if the servers stay older"},
		{doubleRefusal, 0, "this looks like minisentinel, so in tests only, use " + diag.Reader{}.TestMode()},
		{"unknown command 'auth'", diag.NoCommand, diag.CommandAdvice},
		{"unknown command `auth`", diag.NoCommand, diag.CommandAdvice},
		{"unknown command", diag.WrongTopology, "this is not a sentinel; give the addresses of the sentinels, usually on port 26379, or if it is a single server, " + diag.AsServer()},
	} {
		if strings.Contains(err.Error(), rule.word) && diag.MayBeReply(err) {
			return rule.kind.Refused(err, rule.do)
		}
	}

	// Callers wait out any other refusal of a sentinel, such as protected mode, like an outage. It keeps its advice,
	// but only a fault in the TLS settings becomes a configuration error.
	explained := diag.Explain(err)
	if e, ok := errtype.As[*diag.Config](explained); ok && !e.Kind.Has(diag.WrongTLS) && !errors.Is(err, diag.ErrConfig) {
		return &diag.Hinted{Err: err, Do: e.Rule}
	}
	return explained
}
