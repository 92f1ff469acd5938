package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"text/tabwriter"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/config"
)

// This file measures locks on servers that are full caches. README.md has the method.

const (
	nameCacheMode = "cache mode"

	cacheProcesses, cacheLocks = 4, 40
	cacheTick, writesPerTick   = 20 * time.Millisecond, 30 // of 1 KB each: 8 MB turn over in about 4 s
	spikeSize, ticksPerSpike   = 6<<20 - 64, 500           // the allocator rounds 6 MB and a header up to 7 MB
	cellsAtOnce                = 8
)

// cacheCell is one client under one load, on servers of its own, and what came of it.
type cacheCell struct {
	client, policy string
	spikes         bool
	nodes          int

	mu                              sync.Mutex
	evicted, grants, overlaps, lost int
	free                            int            // calls for free locks
	refused                         map[string]int // those that failed, by reason
}

// holder tries once to acquire a lock, and holds it for d or until ctx ends. The stay is the time in which the holder
// believed its lease to be valid. A holder that crashes neither renews nor releases, and believes until the lease expires.
type holder func(ctx context.Context, name string, d time.Duration, crashes bool) (s stay, lost bool, err error)

func stampOf(t time.Time) stamp { return now() + stamp(time.Until(t)) }

func (o *ours) hold(ctx context.Context, name string, d time.Duration, crashes bool) (s stay, lost bool, err error) {
	renewal, lasting := redlock.WithRenewal(), context.WithoutCancel(ctx)
	if crashes {
		renewal = redlock.WithoutRenewal()
	}
	held, err := o.l.TryAcquire(lasting, name, renewal)
	s.Got = now()
	if err != nil {
		return s, false, err
	}
	if crashes {
		s.Left = stampOf(held.Until())
		return s, false, nil
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	case <-held.Context().Done():
	}
	s.Left = min(now(), stampOf(held.Until()))
	return s, errors.Is(held.Release(lasting), redlock.ErrLost), nil
}

// hold renews as often as this library does, and stops at the first renewal that fails.
func (p *peer) hold(ctx context.Context, name string, d time.Duration, crashes bool) (s stay, lost bool, err error) {
	m, lasting := p.rs.NewMutex(name, p.opts...), context.WithoutCancel(ctx)
	err = m.TryLockContext(lasting)
	s.Got, s.Left = now(), stampOf(m.Until())
	if err != nil || crashes {
		return s, false, err
	}
	renewed := true
	for ; renewed && pause(ctx, min(d, lease/3)) && d > lease/3; d -= lease / 3 {
		renewed, _ = m.ExtendContext(lasting)
	}
	s.Left = min(now(), stampOf(m.Until()))
	released, _ := m.UnlockContext(lasting)
	return s, !renewed || !released, nil
}

func openOnCache(ctx context.Context, client string, addrs []string) (*ours, error) {
	var nodes []redlock.Node
	for _, addr := range addrs {
		nodes = append(nodes, redlock.Master(&redis.Options{Addr: addr}))
	}
	var opts []redlock.Option
	if client == nameCacheMode {
		opts = append(opts, redlock.WithCacheMode())
	}
	l, err := newLocker(nodes, opts...)
	if err != nil {
		return nil, err
	}
	if err := l.InitForce(ctx); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &ours{l}, nil
}

func startCaches(ctx context.Context, n int, policy string) (*servers, error) {
	return startServers(ctx, n, "--maxmemory", "8mb", "--maxmemory-policy", policy)
}

// churn writes to a cache until ctx ends. A full cache may refuse writes, so errors are ignored.
func churn(ctx context.Context, c *redis.Client, spikes bool) {
	keys, value := names{prefix: "page:"}, strings.Repeat("x", 1000)
	ticker := time.NewTicker(cacheTick)
	defer ticker.Stop()
	for tick := rand.N(ticksPerSpike); ctx.Err() == nil; tick++ { // #nosec G404 -- nodes have their spikes at different times
		p := c.Pipeline()
		if spikes && tick%ticksPerSpike == 0 {
			p.SetRange(ctx, "spike", spikeSize, "x")
		} else if spikes && tick%ticksPerSpike == 5 {
			p.Del(ctx, "spike")
		}
		for _, key := range keys.take(writesPerTick) {
			p.Set(ctx, key, value, time.Hour)
		}
		_, _ = p.Exec(ctx)
		<-ticker.C
	}
}

// evictions returns the count of the server that has evicted the fewest keys.
func (s *servers) evictions(ctx context.Context) (least int, err error) {
	for i, c := range s.admin {
		info := c.InfoMap(ctx, "stats")
		n, err := strconv.Atoi(info.Item("Stats", "evicted_keys"))
		if err != nil {
			return 0, fmt.Errorf("counting evictions on %s: %w", s.addrs[i], errors.Join(info.Err(), err))
		}
		if i == 0 || n < least {
			least = n
		}
	}
	return least, nil
}

// measure initialises empty servers, lets the load fill them, and then counts for d.
func (c *cacheCell) measure(ctx context.Context, d time.Duration) error {
	srv, err := startCaches(ctx, c.nodes, c.policy)
	if err != nil {
		return err
	}
	defer func() { _ = srv.close() }()
	var holders []holder
	var lockers []locker
	defer func() {
		for _, l := range lockers {
			l.close()
		}
	}()
	for range cacheProcesses {
		if c.client == nameRedsync {
			p := newPeer(srv.addrs)
			holders, lockers = append(holders, p.hold), append(lockers, p)
			continue
		}
		o, err := openOnCache(ctx, c.client, srv.addrs)
		if err != nil {
			return err
		}
		holders, lockers = append(holders, o.hold), append(lockers, o)
	}
	var load sync.WaitGroup
	loading, stop := context.WithCancel(ctx)
	defer load.Wait()
	defer stop()
	for _, admin := range srv.admin {
		load.Go(func() { churn(loading, admin, c.spikes) })
	}
	before := 0
	for before == 0 && err == nil && pause(ctx, 100*time.Millisecond) {
		_ = lockers[0].pair(ctx, "warm", true) // a Locker keeps the ledger in use only once it has asked for a lock
		before, err = srv.evictions(ctx)
	}
	c.call(ctx, holders, d)
	after, lastErr := srv.evictions(ctx)
	c.evicted = after - before
	return errors.Join(err, lastErr)
}

// call runs the callers of all processes for d.
func (c *cacheCell) call(ctx context.Context, holders []holder, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	c.refused = map[string]int{}
	locks := make([][]stay, cacheLocks)
	var wg sync.WaitGroup
	for process, hold := range holders {
		wg.Go(func() { c.callFree(ctx, hold, names{prefix: fmt.Sprintf("free:%d:", process)}) })
		for i := range locks {
			wg.Go(func() { c.contend(ctx, hold, "shared:"+strconv.Itoa(i), &locks[i]) })
		}
	}
	wg.Wait()
	for i := range locks {
		overlaps, _ := judge(locks[i])
		c.grants += len(locks[i])
		c.overlaps += overlaps
	}
}

// #nosec G404 -- a load
func (c *cacheCell) contend(ctx context.Context, hold holder, name string, stays *[]stay) {
	for pause(ctx, rand.N(2*time.Second)) {
		kind, d := rand.N(20), rand.N(time.Second)
		if kind < 3 {
			d = 4*time.Second + 4*d
		}
		if s, lost, err := hold(ctx, name, d, kind == 3); err == nil {
			c.mu.Lock()
			*stays = append(*stays, s)
			if lost {
				c.lost++
			}
			c.mu.Unlock()
		}
	}
}

func (c *cacheCell) callFree(ctx context.Context, hold holder, fresh names) {
	for pause(ctx, 50*time.Millisecond) {
		_, _, err := hold(ctx, fresh.take(1)[0], 0, false)
		c.mu.Lock()
		c.free++
		if err != nil {
			c.refused[refusalOf(err)]++
		}
		c.mu.Unlock()
	}
}

var (
	outOfMemory = regexp.MustCompile(`OOM|out of memory`)
	timedOut    = regexp.MustCompile(`timeout|deadline|no answer`)
)

func refusalOf(err error) string {
	switch {
	case errors.Is(err, redlock.ErrQuarantined):
		return "quarantine"
	case outOfMemory.MatchString(err.Error()):
		return "out of memory"
	case timedOut.MatchString(err.Error()), errors.Is(err, redsync.ErrFailed):
		return "timeout"
	}
	return fmt.Sprintf("%.200s", err)
}

func cacheCells() (all []*cacheCell) {
	add := func(policy string, spikes bool, nodes int, clients ...string) {
		for _, client := range clients {
			all = append(all, &cacheCell{client: client, policy: policy, spikes: spikes, nodes: nodes})
		}
	}
	for _, spikes := range []bool{false, true} {
		for policy := range strings.FieldsSeq("volatile-lru volatile-lfu volatile-random volatile-ttl allkeys-lru allkeys-lfu allkeys-random") {
			add(policy, spikes, 1, nameCacheMode, nameRedsync)
		}
	}
	add("volatile-lru", false, 1, nameRedlock)
	add("volatile-ttl", true, 3, nameCacheMode, nameRedsync)
	return all
}

// runCache is "bench -cache". It fails if two leases of this library overlap.
func runCache(ctx context.Context, w io.Writer, only *regexp.Regexp) error {
	if only.MatchString("cost") {
		if err := printCacheCost(ctx, w); err != nil {
			return err
		}
	}
	var cells []*cacheCell
	for _, c := range cacheCells() {
		if only.MatchString(c.policy) {
			cells = append(cells, c)
		}
	}
	if len(cells) == 0 {
		return nil
	}
	errs, turns := make([]error, len(cells)), make(chan bool, cellsAtOnce)
	var wg sync.WaitGroup
	for i, c := range cells {
		turns <- true
		wg.Go(func() { errs[i] = c.measure(ctx, 40*time.Second); <-turns })
	}
	wg.Wait()
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(t, "policy\tspikes\tnodes\tclient\tevicted\tgrants\toverlaps\tlost\tfree calls\trefused\treasons")
	for i, c := range cells {
		refused := 0
		for _, n := range c.refused {
			refused += n
		}
		_, _ = fmt.Fprintf(t, "%s\t%t\t%d\t%s\t%d\t%d\t%d\t%d\t%d\t%s\t%s\n", c.policy, c.spikes, c.nodes, c.client, c.evicted, c.grants,
			c.overlaps, c.lost, c.free, percent(float64(refused)/float64(max(c.free, 1))), strings.TrimPrefix(fmt.Sprint(c.refused), "map"))
		if c.overlaps > 0 && c.client != nameRedsync {
			errs[i] = errors.Join(errs[i], fmt.Errorf("%s under %s: %d overlaps", c.client, c.policy, c.overlaps))
		}
	}
	return errors.Join(errors.Join(errs...), t.Flush())
}

var commandStat = regexp.MustCompile(`cmdstat_(\S+):calls=(\d+),usec=(\d+)`)

// commandTime returns the µs that a server has spent in the commands of a client's pairs. A command inside a script is
// also in the script's time, so only those that the client sends count.
func commandTime(stats, client string) float64 {
	calls, us := map[string]float64{}, map[string]float64{}
	for _, found := range commandStat.FindAllStringSubmatch(stats, -1) {
		calls[found[1]], _ = strconv.ParseFloat(found[2], 64)
		us[found[1]], _ = strconv.ParseFloat(found[3], 64)
	}
	sum := us["eval"] + us["evalsha"] + us["mget"] + us["info"]
	if client != nameCacheMode {
		return sum + us["set"]
	}
	// Scripts call these two as well. The client sends one of each with every MGET.
	return sum + calls["mget"]*(us["time"]/calls["time"]+us["zscore"]/calls["zscore"])
}

// fastTenth returns the p10. A server times its commands by the wall clock, so the slower rounds include its waits for a core.
func fastTenth(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/10] }

// printCacheCost prints a server's time for a pair in both modes, and the size of the ledger.
func printCacheCost(ctx context.Context, w io.Writer) error {
	const rounds, pairsPerRound, held = 201, 100, 5000
	sides := []struct {
		client, policy string
		srv            *servers
		l              *ours
		commands, cpu  []float64
	}{{client: nameCacheMode, policy: "volatile-lru"}, {client: nameRedlock, policy: "volatile-lru"}, {client: nameRedlock, policy: "noeviction"}}
	for i := range sides {
		s := &sides[i]
		var err error
		s.srv, err = startCaches(ctx, 1, s.policy)
		if err != nil {
			return err
		}
		defer func() { _ = s.srv.close() }()
		s.l, err = openOnCache(ctx, s.client, s.srv.addrs)
		if err != nil {
			return err
		}
		defer s.l.close()
	}
	fresh := names{prefix: "order:1000"}
	for turn := range rounds * len(sides) {
		s, got := &sides[turn%len(sides)], new(sample)
		before, err := s.srv.used(ctx)
		reset := s.srv.admin[0].ConfigResetStat(ctx)
		sequence(ctx, s.l, fresh.take(pairsPerRound), false, got)
		stats := s.srv.admin[0].Info(ctx, "commandstats")
		after, lastErr := s.srv.used(ctx)
		if err := errors.Join(err, reset.Err(), got.err, stats.Err(), lastErr); err != nil {
			return err
		}
		s.commands = append(s.commands, commandTime(stats.Val(), s.client)/pairsPerRound)
		s.cpu = append(s.cpu, (after.cpu-before.cpu)/pairsPerRound)
	}
	cache := sides[0]
	for _, s := range sides {
		_, _ = fmt.Fprintf(w, "%s, %s: a pair takes %.1f µs in commands (cache mode × %.2f), and %.1f µs of CPU (× %.2f)\n", s.client, s.policy,
			fastTenth(s.commands), fastTenth(cache.commands)/fastTenth(s.commands), median(s.cpu), median(ratios(cache.cpu, s.cpu)))
	}
	if err := each(held, func(i int) error {
		_, err := cache.l.lock(ctx, fmt.Sprintf("order:%08d", i))
		return err
	}); err != nil {
		return err
	}
	size, err := cache.srv.admin[0].MemoryUsage(ctx, backend.LedgerPrefix+config.DefaultPrefix, 0).Result()
	_, _ = fmt.Fprintf(w, "the ledger has %d bytes for each of %d held locks\n\n", size/held, held)
	return err
}
