package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

// traits are what the arguments of the program "homemade" switch on. Without any, it is a correct plain Redlock.
var traits = []string{
	// Bugs of the acquire.
	"setnx-expire",   // it is SETNX and then PEXPIRE
	"exists-set",     // it is EXISTS and then SET
	"host-token",     // all copies have one token
	"process-token",  // all threads of a copy have one token
	"fail-open",      // an error counts as a vote
	"lost-reply",     // after an error, any key counts as a vote
	"always-expire",  // a refused one sets the TTL too
	"del-on-error",   // after an error it deletes the key, whoever has it
	"early-watchdog", // after an error the key, if it was set, is renewed for ever
	// Bugs of counting.
	"half",      // half of the servers are a quorum
	"reachable", // a majority of those that answer are a quorum
	"elapsed",   // the validity counts from the reply
	// Bugs of the renewal.
	"blind-renew",  // it does not compare the token
	"get-expire",   // it is GET and then PEXPIRE
	"get-set",      // it is GET and then SET XX
	"retake",       // it sets the key again if that is gone
	"no-renew",     // there is none
	"ignore-renew", // its result is ignored
	"ignore-error", // an error counts as a renewal
	"cleans-up",    // after one server's error it releases everywhere, and still counts the votes
	"seconds",      // it gives milliseconds to EXPIRE
	"drops-ttl",    // it sets the value again, without a TTL
	// Bugs of the release.
	"plain-del",   // it does not compare the token
	"get-del",     // it is GET and then DEL
	"wrong-token", // it compares with another token
	"renews-on",   // if it fails, the key is renewed for ever
	// Bugs that outlast a fault.
	"needs-all",      // one server's error is a failure
	"needs-last",     // the last server's error is a failure
	"renews-on-all",  // one server's error fails a renewal
	"frees-once",     // the script of the release is sent only once
	"needs-replies",  // one server's timeout is a failure
	"loads-once",     // the script of the renewal is sent only once
	"stays-locked",   // after a failed release, the process waits for ever for a mutex of its own
	"stops-renewing", // after a failed renewal, later holds are not renewed
	"awaits-release", // a waiter blocks until a release, even if the key expires
	// Habits, which are no bugs.
	"asks",       // it reads the key before each step
	"rests",      // it waits a fifth of the TTL after a hold
	"greedy",     // it acquires again at once
	"threads",    // three threads want the lock
	"patient",    // requests have no timeout
	"short-ttl",  // it asks for half of $CHAOS_TTL
	"blocks",     // a waiter blocks until the key expires or is released
	"in-turn",    // it asks one server after the other, with a timeout of 0.6 TTLs
	"retires",    // after its first hold it waits for an hour
	"retries",    // the client retries a failed request, as go-redis does by default
	"adds",       // a renewal adds a TTL to what is left
	"keeps",      // there is no release, so the key stays until it expires
	"cools-down", // the release leaves the key for a third of the TTL
	"exits",      // the process ends if no server answers its acquire
	"silent",     // its release script returns nothing
	"prepares",   // a fifth of the TTL passes between the grant and the work
}

const (
	ifMine         = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end "
	renewScript    = ifMine + "return redis.call('pexpire', KEYS[1], ARGV[2])"
	retakeScript   = "redis.call('set', KEYS[1], ARGV[1], 'NX') " + renewScript
	secondsScript  = ifMine + "return redis.call('expire', KEYS[1], ARGV[2])"
	dropScript     = ifMine + "redis.call('set', KEYS[1], ARGV[1]) return 1"
	silentScript   = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end"
	addScript      = ifMine + "return redis.call('pexpire', KEYS[1], ARGV[2] + redis.call('pttl', KEYS[1]))"
	coolDownScript = ifMine + "if ARGV[2] == '0' then redis.call('del', KEYS[1]) else redis.call('pexpire', KEYS[1], ARGV[2]) end"
	releaseScript  = ifMine + "return redis.call('del', KEYS[1])"
)

var errLost = errors.New("the lock is lost")

// homemade is a Redlock as people write it themselves.
type homemade struct {
	*job
	servers []*redis.Client
	process string

	loadedOn         sync.Map // the servers that were sent the script of loads-once or frees-once
	hasFailedRenewal bool     // only with stops-renewing
}

func (h *homemade) has(trait string) bool { return slices.Contains(h.traits, trait) }

func (h *homemade) blocks() bool { return h.has("blocks") || h.has("awaits-release") }

func withHomemade(j *job) (turn, error) {
	h := &homemade{job: j, process: rand.Text()}
	timeout := max(j.requestTimeout(), time.Second)
	if h.has("in-turn") {
		timeout = j.ttl * 3 / 5
	}
	if h.has("patient") {
		timeout = -1
	}
	if h.has("short-ttl") {
		j.ttl /= 2
	}
	for _, n := range j.nodes {
		options := &redis.Options{Addr: n.addrs[0], MaxRetries: -1, DialerRetries: 1, PoolSize: 1000, ReadTimeout: timeout}
		if h.has("retries") {
			options.MaxRetries = 0
		}
		h.servers = append(h.servers, redis.NewClient(options))
	}
	if h.has("threads") {
		go repeat(h.take)
		go repeat(h.take)
	}
	return h.take, nil
}

// take is one turn.
func (h *homemade) take() (held bool, err error) {
	for held, err = h.holdOnce(); held && h.has("greedy"); {
		held, err = h.holdOnce()
	}
	switch {
	case held && h.has("rests"):
		time.Sleep(h.ttl / 5)
	case held && h.has("retires"):
		time.Sleep(time.Hour)
	}
	return held, err
}

func (h *homemade) holdOnce() (held bool, err error) {
	token := rand.Text()
	switch {
	case h.has("host-token"):
		token = "this host"
	case h.has("process-token"):
		token = h.process
	}
	last := h.ask(h.acquire, token)
	if last.failed == len(h.servers) && h.has("exits") {
		log.Fatal("no server answers")
	}
	if last.failed > 0 && h.has("early-watchdog") {
		go h.renewForEver(token)
	}
	if last.yes > 0 && !h.has("keeps") {
		defer h.giveBack(token)
	}
	if !h.wins(last) {
		if h.blocks() {
			h.awaitRelease()
		}
		return false, nil
	}
	if h.has("prepares") {
		time.Sleep(h.ttl / 5)
	}
	return true, h.work(func() error { return h.check(token, &last) })
}

// check comes before each step of the work, and renews the lock if that is due. last are the votes of the lease.
func (h *homemade) check(token string, last *votes) error {
	for time.Since(last.at) > h.ttl/3 && !h.has("no-renew") && !h.hasFailedRenewal {
		*last = h.ask(h.renew, token)
		if last.failed > 0 && h.has("cleans-up") {
			h.giveBack(token)
		}
		if last.failed > 0 && h.has("renews-on-all") {
			return errLost
		}

		isIgnored := h.has("ignore-renew") || h.has("ignore-error") && last.failed > 0
		if !h.wins(*last) && !isIgnored {
			if h.has("stops-renewing") {
				h.hasFailedRenewal = last.failed > 0
			}
			return errLost
		}
	}

	if h.has("asks") && !h.wins(h.ask(h.owns, token)) {
		return errLost
	}
	return nil
}

// giveBack releases on all servers.
func (h *homemade) giveBack(token string) {
	released := h.ask(h.release, token)
	switch {
	case released.failed > 0 && h.has("renews-on"):
		go h.renewForEver(token)
	case released.failed > 0 && h.has("stays-locked"):
		time.Sleep(time.Hour)
	}
}

func (h *homemade) renewForEver(token string) {
	for range time.Tick(h.ttl / 4) {
		h.ask(h.renew, token)
	}
}

// awaitRelease sends nothing until the first server's key is released or expires.
func (h *homemade) awaitRelease() {
	ctx, server := context.Background(), h.servers[0]
	released := server.Subscribe(ctx, h.prefix+"released")
	defer released.Close()

	left := server.PTTL(ctx, h.key()).Val()
	if left > 0 && h.has("awaits-release") {
		left = time.Hour
	}

	select {
	case <-released.Channel():
	case <-time.After(left):
	}
}

// votes are the servers' answers to one request.
type votes struct {
	yes, failed   int
	hasTimedOut   bool
	hasLastFailed bool
	at            time.Time // from which the validity counts
}

// ask sends a request to all servers.
func (h *homemade) ask(request func(context.Context, *redis.Client, string) (bool, error), token string) votes {
	v := votes{at: time.Now()}
	yes, errs := make([]bool, len(h.servers)), make([]error, len(h.servers))
	var asking sync.WaitGroup
	for i, server := range h.servers {
		asking.Go(func() { yes[i], errs[i] = request(context.Background(), server, token) })
		if h.has("in-turn") {
			asking.Wait()
		}
	}
	asking.Wait()
	for i := range yes {
		if errs[i] != nil {
			v.failed++
			v.hasLastFailed = i == len(h.servers)-1
			v.hasTimedOut = v.hasTimedOut || errors.Is(errs[i], os.ErrDeadlineExceeded)
		} else if yes[i] {
			v.yes++
		}
	}
	if h.has("elapsed") {
		v.at = time.Now()
	}
	return v
}

func (h *homemade) wins(v votes) bool {
	switch n := len(h.servers); {
	case h.has("needs-all") && v.failed > 0, h.has("needs-replies") && v.hasTimedOut, h.has("needs-last") && v.hasLastFailed:
		return false
	case h.has("half"):
		return v.yes >= max(1, n/2)
	case h.has("reachable"):
		return v.yes > (n-v.failed)/2
	default:
		return v.yes > n/2
	}
}

func (h *homemade) acquire(ctx context.Context, server *redis.Client, token string) (bool, error) {
	switch {
	case h.has("setnx-expire"):
		if isSet, err := server.Do(ctx, "setnx", h.key(), token).Bool(); !isSet {
			return false, err
		}
		return server.PExpire(ctx, h.key(), h.ttl).Result()
	case h.has("exists-set"):
		if n, err := server.Exists(ctx, h.key()).Result(); n > 0 || err != nil {
			return false, err
		}
		return true, server.Set(ctx, h.key(), token, h.ttl).Err()
	}
	isSet, err := server.SetNX(ctx, h.key(), token, h.ttl).Result()
	if err != nil && h.has("lost-reply") {
		n, err := server.Exists(ctx, h.key()).Result()
		return n > 0, err
	}
	if err != nil && h.has("del-on-error") {
		server.Del(ctx, h.key())
	}
	if h.has("always-expire") {
		server.PExpire(ctx, h.key(), h.ttl)
	}
	if h.has("fail-open") {
		return isSet || err != nil, nil
	}
	return isSet, err
}

func (h *homemade) owns(ctx context.Context, server *redis.Client, token string) (bool, error) {
	value, err := server.Get(ctx, h.key()).Result()
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return value == token, err
}

func (h *homemade) renew(ctx context.Context, server *redis.Client, token string) (bool, error) {
	for trait, script := range map[string]string{"retake": retakeScript, "seconds": secondsScript, "adds": addScript, "drops-ttl": dropScript} {
		if h.has(trait) {
			return server.Eval(ctx, script, []string{h.key()}, token, h.ttl.Milliseconds()).Bool()
		}
	}
	if h.has("loads-once") {
		return h.runLoadedOnce(ctx, server, renewScript, token)
	}
	if h.has("get-expire") || h.has("get-set") {
		if isMine, err := h.owns(ctx, server, token); !isMine {
			return false, err
		}
	} else if !h.has("blind-renew") {
		return server.Eval(ctx, renewScript, []string{h.key()}, token, h.ttl.Milliseconds()).Bool()
	}
	if h.has("get-set") {
		return server.SetXX(ctx, h.key(), token, h.ttl).Result()
	}
	return server.PExpire(ctx, h.key(), h.ttl).Result()
}

func (h *homemade) release(ctx context.Context, server *redis.Client, token string) (bool, error) {
	if h.blocks() {
		defer server.Publish(ctx, h.prefix+"released", "")
	}
	if h.has("cools-down") {
		return server.Eval(ctx, coolDownScript, []string{h.key()}, token, (h.ttl / 3).Milliseconds()).Bool()
	}
	if h.has("frees-once") {
		return h.runLoadedOnce(ctx, server, releaseScript, token)
	}
	if h.has("silent") {
		return server.Eval(ctx, silentScript, []string{h.key()}, token).Bool()
	}
	if h.has("wrong-token") {
		token = "another"
	}
	if h.has("get-del") {
		if isMine, err := h.owns(ctx, server, token); !isMine {
			return false, err
		}
	} else if !h.has("plain-del") {
		return server.Eval(ctx, releaseScript, []string{h.key()}, token).Bool()
	}
	return true, server.Del(ctx, h.key()).Err()
}

// runLoadedOnce runs a script by its hash, and sends its text only the first time.
func (h *homemade) runLoadedOnce(ctx context.Context, server *redis.Client, text, token string) (bool, error) {
	script := redis.NewScript(text)
	if _, isLoaded := h.loadedOn.LoadOrStore(server, true); !isLoaded {
		script.Load(ctx, server)
	}
	return script.EvalSha(ctx, server, []string{h.key()}, token, h.ttl.Milliseconds()).Bool()
}

// checkTraits refuses an argument that would silently leave the lock correct.
func checkTraits(given []string) error {
	for _, trait := range given {
		if !slices.Contains(traits, trait) {
			return fmt.Errorf("%q is none of %v", trait, traits)
		}
	}
	return nil
}
