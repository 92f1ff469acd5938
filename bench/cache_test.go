package main

import (
	"testing"
	"time"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// The servers use volatile-ttl, which evicts the locks before any other key.
func TestCacheMode_GrantsWithoutOverlapUnderEviction(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	c := cacheCell{client: nameCacheMode, policy: "volatile-ttl", nodes: 1}
	if err := c.measure(t.Context(), 2*time.Second); err != nil {
		t.Fatal(err)
	}
	if c.evicted == 0 || c.grants == 0 || c.overlaps > 0 {
		t.Errorf("%d evictions, %d grants, %d overlaps; refused: %v", c.evicted, c.grants, c.overlaps, c.refused)
	}
}

func TestCommandTimeSkipsCommandsInScripts(t *testing.T) {
	const stats = "cmdstat_evalsha:calls=2,usec=100\ncmdstat_mget:calls=1,usec=10\ncmdstat_set:calls=1,usec=20\n" +
		"cmdstat_get:calls=4,usec=40\ncmdstat_time:calls=2,usec=4\ncmdstat_zscore:calls=1,usec=1\n"
	if cache, plain := commandTime(stats, nameCacheMode), commandTime(stats, nameRedlock); cache != 113 || plain != 130 {
		t.Errorf("cache mode %v, default mode %v; want 113 and 130", cache, plain)
	}
}
