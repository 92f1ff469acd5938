// Command bench measures this library beside its peers on redis-servers that it
// starts: first over links with a delay, then on loopback. README.md says what
// the columns mean.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"runtime/pprof"
	"slices"
	"syscall"
	"time"
)

func main() {
	if childMain() {
		return
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// options are the command line.
type options struct {
	rounds, pairs, nodes int
	scenarios, impls     string
	json, cpu, mem       string
	hung, sale, crash    bool
	capacity, cache      bool
	fleet, tls           bool
	lockers, keyBits     int
	buyers               int
	limit                time.Duration
	rtt                  time.Duration
	only, implementation *regexp.Regexp
}

func parse(args []string, stderr io.Writer) (*options, error) {
	var o options
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.IntVar(&o.rounds, "rounds", fullRounds, "rounds; fewer than 7 prove nothing")
	f.IntVar(&o.pairs, "n", 400, "pairs a round and implementation in S1; the other loopback scenarios scale along")
	f.IntVar(&o.nodes, "nodes", 0, "only the loopback scenarios' parts with so many nodes; 0: all of them")
	f.StringVar(&o.scenarios, "run", "", "regular expression of the scenarios to run, as S1|S2; ^N is the network section")
	f.DurationVar(&o.rtt, "rtt", newNetworkPlan().rtt, "round trip of the links in the network section")
	f.StringVar(&o.impls, "impl", "", "regular expression of the implementations to run")
	f.StringVar(&o.json, "json", "", "write every value of every round to this file")
	f.StringVar(&o.cpu, "cpuprofile", "", "write a CPU profile of the whole run to this file")
	f.StringVar(&o.mem, "memprofile", "", "write a profile of every allocation to this file; it makes the run slow")
	f.BoolVar(&o.hung, "hung", false, "also measure one pair of redsync's defaults in S4: half a minute")
	f.BoolVar(&o.sale, "sale", false, "the limited sale instead: four minutes; -run selects cells, as ^1ms/20$")
	f.IntVar(&o.buyers, "buyers", newNetworkPlan().buyers, "buyers in each cell of the sale")
	f.DurationVar(&o.limit, "limit", newNetworkPlan().saleLimit, "time limit of each cell of the sale")
	f.BoolVar(&o.crash, "crash", false, "the time without a grant after a crash, instead: a minute")
	f.BoolVar(&o.capacity, "capacity", false, "what an acquisition, a renewal, a lease and a waiter cost a node, instead: a minute")
	f.BoolVar(&o.cache, "cache", false, "locks on full caches, instead: three minutes; -run selects policies, or cost")
	f.BoolVar(&o.fleet, "fleet", false, "hundreds of processes through a stall and a failover, instead: ten minutes; -run selects cells, as endpoint/stall/redlock")
	f.IntVar(&o.lockers, "lockers", 0, "processes in each cell of the fleet; 0: 1600 in the endpoint's stall, 800 in its failover and on Sentinel, 400 on the Cluster")
	f.IntVar(&o.keyBits, "keybits", newFleetPlan().keyBits, "size of the RSA key of the fleet's servers; 256 selects ECDSA")
	f.BoolVar(&o.tls, "tls", true, "the fleet's servers speak TLS")
	err := f.Parse(args)
	if err == nil && (min(o.rounds, o.pairs, o.buyers) < 1 || min(o.rtt, o.limit) < time.Millisecond || f.NArg() > 0) {
		err = errors.New("bench: -rounds, -n and -buyers must be at least 1, -rtt and -limit at least 1ms, and there are no arguments")
		_, _ = fmt.Fprintln(stderr, err)
	}
	if err != nil {
		return nil, err
	}
	var errs [3]error
	o.only, errs[0] = regexp.Compile(o.scenarios)
	o.implementation, errs[1] = regexp.Compile(o.impls)
	errs[2] = o.checkFleet()
	err = errors.Join(errs[:]...)
	if err != nil {
		_, _ = fmt.Fprintln(stderr, err)
	}
	return &o, err
}

func (o *options) checkFleet() error {
	if o.lockers < 0 {
		return errors.New("bench: -lockers must not be negative")
	}
	if o.keyBits != ecdsaBits && o.keyBits < leastRSABits {
		return fmt.Errorf("bench: -keybits must be %d for ECDSA, or at least %d for RSA; -tls=false turns TLS off", ecdsaBits, leastRSABits)
	}
	return nil
}

// plan returns the default plan, changed by the command line.
func (o *options) plan(progress io.Writer) plan {
	p := newPlan(o.rounds, o.pairs)
	p.nodes, p.hung, p.progress = o.nodes, o.hung, progress
	p.network.rtt, p.network.buyers, p.network.saleLimit = o.rtt, o.buyers, o.limit
	p.fleet.processes = o.lockers
	p.fleet.keyBits = o.keyBits
	if !o.tls {
		p.fleet.keyBits = 0
	}
	p.network.etcd, _ = exec.LookPath("etcd")
	p.network.impls = slices.DeleteFunc(p.network.impls, func(name string) bool { return !o.implementation.MatchString(name) })
	p.makers = slices.DeleteFunc(p.makers, func(m maker) bool { return !o.implementation.MatchString(m.name) })
	return p
}

// run is the program. It ends with 1 when a run was not correct or could not
// be made; a target that was missed is no failure of the program.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		return 2
	}
	quiet()
	if o.capacity {
		return runCapacity(ctx, stdout, stderr)
	}
	if o.cache {
		if err := runCache(ctx, stdout, o.only); err != nil {
			_, _ = fmt.Fprintln(stderr, "bench:", err)
			return 1
		}
		return 0
	}
	p := o.plan(stderr)
	stop, err := o.profile()
	if err != nil {
		_, _ = fmt.Fprintln(stderr, err)
		return 1
	}
	section := p.runNetwork
	withLoopback := false
	switch {
	case o.sale:
		section = p.runSale
	case o.crash:
		section = p.runCrashes
	case o.fleet:
		section = p.runFleet
	default:
		withLoopback = true
	}
	network, err := section(ctx, o.only)
	if network != nil {
		network.print(stdout)
	}
	var records []*record
	start := time.Now()
	if err == nil && withLoopback {
		records, err = p.runAll(ctx, o.only)
	}
	err = errors.Join(err, stop())
	if len(records) > 0 {
		_, _ = fmt.Fprintf(stdout, "On loopback: %s, %d CPUs shared with the servers, %d rounds of %d pairs, %.0f s\n\n",
			runtime.Version(), runtime.NumCPU(), p.rounds, p.pairs, time.Since(start).Seconds())
		missed := printRecords(stdout, &p, records)
		_, _ = fmt.Fprintf(stdout, "\n%d targets missed. Values are medians over the rounds (worst, for what must not be); "+
			"ratios are taken within a round. Reached: within 5 %%.\n", missed)
	}
	bad := problems(stdout, records)
	if o.json != "" {
		err = errors.Join(err, writeJSON(o.json, &p, network, records))
	}
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "bench:", err)
	}
	if err != nil || bad > 0 {
		return 1
	}
	return 0
}

// runAll runs the loopback scenarios that only matches.
func (p *plan) runAll(ctx context.Context, only *regexp.Regexp) (all []*record, err error) {
	for _, s := range scenarios() {
		if !only.MatchString(s.id) {
			continue
		}
		for _, n := range s.sizes {
			if p.nodes > 0 && p.nodes != n {
				continue
			}
			if ctx.Err() != nil {
				return all, ctx.Err()
			}
			_, _ = fmt.Fprintf(p.progress, "%s N=%d: %s …\n", s.id, n, s.about)
			r, err := s.run(ctx, p, n)
			if err != nil {
				return all, fmt.Errorf("%s N=%d: %w", s.id, n, err)
			}
			all = append(all, r)
		}
	}
	return all, nil
}

// profile starts what was asked for; what it returns ends it.
func (o *options) profile() (stop func() error, err error) {
	var cpu *os.File
	if o.cpu != "" {
		cpu, err = os.Create(o.cpu)
		if err != nil {
			return nil, err
		}
		err = pprof.StartCPUProfile(cpu)
		if err != nil {
			return nil, errors.Join(err, cpu.Close())
		}
	}
	if o.mem != "" {
		runtime.MemProfileRate = 1
	}
	return func() (err error) {
		if cpu != nil {
			pprof.StopCPUProfile()
			err = cpu.Close()
		}
		if o.mem == "" {
			return err
		}
		mem, e := os.Create(o.mem)
		if e != nil {
			return errors.Join(err, e)
		}
		return errors.Join(err, pprof.Lookup("allocs").WriteTo(mem, 0), mem.Close())
	}, nil
}
