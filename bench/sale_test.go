package main

import (
	"context"
	"errors"
	"regexp"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// TestSale serves a few buyers on real servers.
func TestSale(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	p := tiny()
	report, err := p.runSale(t.Context(), regexp.MustCompile("^1ms/2$"))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range report.Rows {
		f := r.Figures[nameRedlock]
		if f.Error != "" || r.Metric == "buyers served" && *f.Value != float64(p.network.buyers) {
			t.Errorf("%s: %s %s", r.Metric, f.cell(), f.Error)
		}
	}
}

// grantsAll is a lock that locks nothing.
var grantsAll = remote{acquire: func(context.Context, string) (func() error, error) { return func() error { return nil }, nil }}

func TestSaleSeesOverselling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := sale{buyers: 3}
		if s.run(t.Context(), []remote{grantsAll}, time.Second, func() {}); s.oversold() != 2 || !errors.Is(s.err, errOversold) {
			t.Errorf("%d oversold: %v", s.oversold(), s.err)
		}
	})
}

func TestSaleCountsBuyersThatStillWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, limit := sale{buyers: 10}, 7*saleHold/2
		s.run(t.Context(), []remote{oneAtATime(grantsAll)}, limit, func() {})
		if s.sold.Load() != 3 || s.longest != limit || s.err != nil {
			t.Errorf("%d sold, longest wait %v: %v", s.sold.Load(), s.longest, s.err)
		}
	})
}

// TestCrash kills one node of three.
func TestCrash(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	p := tiny()
	report, err := p.runCrashes(t.Context(), regexp.MustCompile("C2"))
	if err != nil {
		t.Fatal(err)
	}
	if f := report.Rows[0].Figures[nameRedlock]; f.Error != "" || *f.Value <= 0 {
		t.Errorf("%s %s", f.cell(), f.Error)
	}
}

func TestOutageIsTheLongestGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		c := remote{acquire: func(ctx context.Context, name string) (func() error, error) {
			if down.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return grantsAll.acquire(ctx, name)
		}}

		gap, err := new(network).outage(t.Context(), c, func() error {
			pause(t.Context(), time.Second+callEvery/2)
			down.Store(true)
			time.AfterFunc(7*time.Second, func() { down.Store(false) })
			return nil
		})
		if gap != 7*time.Second+callEvery || err != nil {
			t.Errorf("an outage of %v: %v", gap, err)
		}
	})
}
