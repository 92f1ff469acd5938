package lockkeys

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// Some locks keep their expiry in a value, and give the key no TTL. This file notices such a value.

// MayStoreTime reports whether a key holds a time of day, or whether that cannot be seen.
func (r *Reader) MayStoreTime(ctx context.Context, k Key) bool {
	var content string
	err := r.testbed.WithDatabase(ctx, k.Member, k.DB, func(c *redis.Client) error {
		read, isKnown := map[string][]any{
			"string": {"GET", k.Name}, "hash": {"HGETALL", k.Name}, "list": {"LRANGE", k.Name, 0, -1},
			"set": {"SMEMBERS", k.Name}, "zset": {"ZRANGE", k.Name, 0, -1, "WITHSCORES"},
		}[c.Type(ctx, k.Name).Val()]
		if !isKnown {
			return errors.ErrUnsupported
		}
		value, err := c.Do(ctx, read...).Result()
		content = fmt.Sprint(value)
		return err
	})
	return err != nil || mayBeTime(content, time.Now())
}

var tenDigitsOrMore = regexp.MustCompile(`\d{10,}`)

// mayBeTime reports whether a value has a date or a Unix time, in any unit, that is within two days of now. A binary
// value may have one, too.
func mayBeTime(value string, now time.Time) bool {
	const near = 48 * time.Hour
	if !diag.IsText(value) {
		return true
	}

	for offset := -near; offset <= near; offset += 24 * time.Hour {
		if strings.Contains(value, now.Add(offset).Format(time.DateOnly)) {
			return true
		}
	}

	// A score is printed as 1.8e+09, and a token's digits may come right before a time.
	value = strings.NewReplacer(".", "", "e+", "000000000").Replace(value)
	for _, digits := range tenDigitsOrMore.FindAllString(value, -1) {
		for ; len(digits) >= 10; digits = digits[1:] {
			seconds, _ := strconv.ParseInt(digits[:10], 10, 64)
			if now.Sub(time.Unix(seconds, 0)).Abs() < near {
				return true
			}
		}
	}
	return false
}
