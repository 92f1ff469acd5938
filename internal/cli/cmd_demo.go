package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/redlock-go/redlock"
)

// demoCmd simulates a sale of limited stock, without and with the lock. cmd_demo_shop.go has the sale, and
// connect_trialnodes.go the nodes.
type demoCmd struct {
	Buyers     int    `help:"The number of buyers." default:"200" placeholder:"200"`
	Stock      int    `help:"The total number of items." default:"50" placeholder:"50"`
	Products   int    `help:"The number of products." default:"3" placeholder:"3"`
	Seed       uint64 `help:"The random seed, which determines who buys what and which nodes fail." default:"1" placeholder:"N"`
	SelfHosted int    `help:"Start N real redis-servers for the demo. By default it uses in-memory nodes." default:"0" placeholder:"N" name:"self-hosted"`
}

// demoTimeout is the node timeout without --node-timeout, and equals the library's default. The TTL is four node
// timeouts, which is short so that the quarantine of the erased node ends within seconds.
const demoTimeout = 250 * time.Millisecond

// demoJSON is what demo --json prints.
type demoJSON struct {
	Stock               int         `json:"stock"`
	Buyers              int         `json:"buyers"`
	Products            int         `json:"products"`
	Nodes               int         `json:"nodes"`
	Kind                string      `json:"kind"`
	SoldWithoutLock     int         `json:"sold_without_lock"`
	OversoldWithoutLock int         `json:"oversold_without_lock"`
	Sold                int         `json:"sold"`
	Oversold            int         `json:"oversold"`
	Overlaps            int         `json:"overlaps"`
	Errors              int         `json:"errors"`
	Faults              []faultJSON `json:"faults"`
	Seconds             float64     `json:"seconds"`
}

type faultJSON struct {
	AtMillis int64  `json:"at_ms"`
	Sold     int    `json:"sold"`
	Node     string `json:"node"`
	What     string `json:"what"`
}

// check rejects flag values with which the demo would show nothing.
func (c *demoCmd) check(a *app) error {
	if err := a.chooseServers(&c.SelfHosted); err != nil {
		return err
	}

	switch {
	case c.Products < 1 || c.Products > 100:
		return &usageError{fmt.Sprintf("--products %d must be from 1 to 100", c.Products)}
	case c.Stock < c.Products || c.Stock > 10_000:
		return &usageError{fmt.Sprintf("--stock %d must be from the number of products, %d, to 10000", c.Stock, c.Products)}
	case c.Buyers < 2*c.Stock || c.Buyers > 100_000:
		return &usageError{fmt.Sprintf("--buyers %d must be at least twice the stock, %d, and at most 100000", c.Buyers, 2*c.Stock)}
	case c.SelfHosted != 0 && (c.SelfHosted < 3 || c.SelfHosted > 15):
		return &usageError{fmt.Sprintf("--self-hosted %d must be from 3 to 15", c.SelfHosted)}
	}
	return nil
}

// Run is called by kong to execute the command.
func (c *demoCmd) Run(a *app) (err error) {
	if err := c.check(a); err != nil {
		return err
	}

	// Catch signals, so that the demo still removes its keys and stops its servers after an interrupt.
	ctx, stop := untilSignal(a.ctx)
	defer func() { err = orInterrupted(ctx, err) }()
	defer stop()
	a.ctx = ctx

	start := time.Now()
	bed, err := a.demoTestbed(c)
	if err != nil {
		return err
	}
	defer bed.close()

	out, err := c.runSales(a, bed)
	if err != nil {
		return err
	}
	out.Seconds = time.Since(start).Seconds()

	if a.flags.JSON {
		err = a.printJSON(out)
	} else {
		c.print(a, out)
	}

	hasFailed := out.Sold != out.Stock || out.Overlaps > 0 || out.Errors > 0
	if err == nil && hasFailed {
		return exitError(exitFailed)
	}
	return err
}

// runSales runs the sale twice: with local mutexes, and then with the lock while nodes fail.
func (c *demoCmd) runSales(a *app, bed *trialNodes) (*demoJSON, error) {
	out := &demoJSON{
		Stock: c.Stock, Buyers: c.Buyers, Products: c.Products,
		Nodes: len(bed.nodes), Kind: bed.kind, Faults: []faultJSON{},
	}
	p := newProgress(a)
	defer p.end()

	unlocked := newShop(c)
	p.show("without the lock: a mutex per server", unlocked)
	unlocked.sellUnlocked()
	p.stop()
	out.SoldWithoutLock = unlocked.sold()
	out.OversoldWithoutLock = out.SoldWithoutLock - c.Stock

	shop := newShop(c)
	lockers, err := c.servers(a, bed)
	if err != nil {
		return nil, err
	}
	defer closeAll(lockers)

	p.show("with the lock, while nodes fail", shop)
	faults := c.breakNodes(a.ctx, bed, shop)
	shop.sellLocked(a.ctx, lockers)
	out.Faults = <-faults
	p.stop()

	out.Sold = shop.sold()
	out.Overlaps = int(shop.overlaps.Load())
	out.Errors = int(shop.errors.Load())
	out.Oversold = max(0, out.Sold-c.Stock)
	return out, errors.Join(a.ctx.Err(), shop.firstError())
}

// servers returns a Locker for each of the shop's app servers, as separate processes would have.
func (c *demoCmd) servers(a *app, bed *trialNodes) ([]*redlock.Locker, error) {
	quiet := slog.New(slog.DiscardHandler) // the demo prints the faults itself
	timeout := cmp.Or(time.Duration(a.flags.NodeTimeout), demoTimeout)
	ttl := 4 * max(timeout, demoTimeout)

	var lockers []*redlock.Locker
	for range demoServers {
		l, err := redlock.New(bed.nodes, redlock.WithTTL(ttl), redlock.WithMaxTTL(ttl),
			redlock.WithNodeTimeout(timeout), redlock.WithKeyPrefix(bed.prefix), redlock.WithLogger(quiet),
			redlock.WithBackoff(redlock.FullJitter(2*time.Millisecond, 40*time.Millisecond))) // retry delays, not timeouts
		if err != nil {
			closeAll(lockers)
			return nil, err
		}
		lockers = append(lockers, l)
	}

	// Nobody can have held a lock here: the nodes are the demo's own, or its prefix is random.
	if err := lockers[0].Init(a.ctx); err != nil {
		closeAll(lockers)
		return nil, err
	}
	return lockers, nil
}

func closeAll(lockers []*redlock.Locker) {
	for _, l := range lockers {
		_ = l.Close()
	}
}

// breakNodes kills one node when a third of the stock is sold, and erases another at two thirds. It sends the injected
// faults on the returned channel when it is done.
func (c *demoCmd) breakNodes(ctx context.Context, bed *trialNodes, s *shop) <-chan []faultJSON {
	rnd := rand.New(rand.NewPCG(c.Seed, 2)) // newShop uses stream 1 of the same seed
	order := rnd.Perm(len(bed.nodes))
	plan := []struct {
		at   int
		node int
		what string
		do   func(context.Context, int) error
	}{
		{max(1, c.Stock/3), order[0], bed.killed, bed.kill},
		{max(1, 2*c.Stock/3), order[1], bed.forgot, bed.forget},
	}

	start := time.Now()
	out := make(chan []faultJSON, 1)
	go func() {
		var faults []faultJSON
		defer func() { out <- faults }()
		for _, step := range plan {
			if !s.await(ctx, step.at) {
				return
			}

			sold := s.sold()
			if err := step.do(ctx, step.node); err != nil {
				s.fail(fmt.Errorf("breaking node %s: %w", bed.nodes[step.node], err))
				return
			}
			faults = append(faults, faultJSON{
				AtMillis: time.Since(start).Milliseconds(), Sold: sold, Node: bed.nodes[step.node].String(), What: step.what,
			})
		}
	}()
	return out
}

// print prints the result as a table.
func (c *demoCmd) print(a *app, out *demoJSON) {
	fmt.Fprintf(a.stdout, "%d buyers want the last %d items of %d products, through %d app servers.\n", out.Buyers, out.Stock, out.Products, demoServers)
	fmt.Fprintln(a.stdout)

	verdict := func(sold int) string {
		switch {
		case sold > out.Stock:
			return fmt.Sprintf("OVERSOLD by %d", sold-out.Stock)
		case sold < out.Stock:
			return fmt.Sprintf("%d left over", out.Stock-sold)
		}
		return "exact"
	}
	a.table([][]string{
		{"", "STOCK", "SOLD", "VERDICT", "OVERLAPS"},
		{"a mutex in every server", fmt.Sprint(out.Stock), fmt.Sprint(out.SoldWithoutLock), verdict(out.SoldWithoutLock), ""},
		{"redlock on " + fmt.Sprint(out.Nodes) + " " + out.Kind, fmt.Sprint(out.Stock), fmt.Sprint(out.Sold), verdict(out.Sold), fmt.Sprint(out.Overlaps)},
	})
	fmt.Fprintln(a.stdout)

	for _, f := range out.Faults {
		fmt.Fprintf(a.stdout, "after %d of %d sold: %s %s\n", f.Sold, out.Stock, f.Node, f.What)
	}
	fmt.Fprintf(a.stdout, "%.1f s\n", out.Seconds)
}

// progress shows the number of items sold on one line of a terminal. Without a terminal it shows nothing.
type progress struct {
	a    *app
	on   bool
	quit chan struct{}
	done chan struct{}
}

func newProgress(a *app) *progress {
	return &progress{a: a, on: a.isInteractive()}
}

func (p *progress) show(what string, s *shop) {
	if !p.on {
		return
	}

	p.quit = make(chan struct{})
	p.done = make(chan struct{})
	go func() {
		defer close(p.done)
		tick := time.NewTicker(50 * time.Millisecond)
		defer tick.Stop()

		for {
			fmt.Fprintf(p.a.errs, "\r\x1b[K%s: %d sold", what, s.sold())
			select {
			case <-tick.C:
			case <-p.quit:
				fmt.Fprint(p.a.errs, "\r\x1b[K")
				return
			}
		}
	}()
}

func (p *progress) stop() {
	if p.quit != nil {
		close(p.quit)
		<-p.done // the line must be erased before anything else is printed
		p.quit = nil
	}
}

func (p *progress) end() { p.stop() }
