package memnode

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file has the commands on strings, and on keys of any type.

func cmdGet(c client, args []string) (backend.Value, error) {
	switch e, ok := c.get(args[0]); {
	case c.lockers > 0 && strings.HasSuffix(args[0], backend.CountSuffix):
		return text(fmt.Sprintf("c1|%d|%d|0", c.micros/backend.CountPeriod.Microseconds(), c.lockers)), nil
	case !ok:
		return null, nil
	case e.other != "" || e.set != nil:
		return null, errWrongType
	default:
		return text(e.value), nil
	}
}

func cmdMGet(c client, keys []string) (backend.Value, error) {
	values := make([]backend.Value, len(keys))
	for i := range keys {
		values[i], _ = cmdGet(c, keys[i:]) // a key of another type counts as missing
	}
	return list(values...), nil
}

// cmdSet is SET key value [NX | XX] [PX ms].
func cmdSet(c client, args []string) (backend.Value, error) {
	e, applies := entry{value: args[1]}, true
	_, exists := c.get(args[0])
	for options := args[2:]; len(options) > 0; options = options[1:] {
		switch {
		case strings.EqualFold(options[0], "nx"):
			applies = !exists
		case strings.EqualFold(options[0], "xx"):
			applies = exists
		case strings.EqualFold(options[0], "px") && len(options) > 1:
			options = options[1:]
			ms, err := parseInteger(options[0])
			if ms <= 0 {
				return null, cmp.Or[error](err, errExpire)
			}
			e.expiresAt = c.millis() + ms
		default:
			return null, errOption
		}
	}
	if !applies {
		return null, nil
	}
	c.data[args[0]] = e
	return status("OK"), nil
}

func cmdDel(c client, keys []string) (backend.Value, error) {
	deleted := 0
	for _, key := range keys {
		if _, ok := c.get(key); ok {
			delete(c.data, key)
			deleted++
		}
	}
	return integer(deleted), nil
}

func cmdExists(c client, keys []string) (backend.Value, error) {
	found := 0
	for _, key := range keys {
		if _, ok := c.get(key); ok {
			found++
		}
	}
	return integer(found), nil
}

func cmdType(c client, args []string) (backend.Value, error) {
	switch e, ok := c.get(args[0]); {
	case !ok:
		return status("none"), nil
	case e.set != nil:
		return status("zset"), nil
	default:
		return status(cmp.Or(e.other, "string")), nil
	}
}

func cmdPTTL(c client, args []string) (backend.Value, error) { return integer(c.pttl(args[0])), nil }

func cmdPExpire(c client, args []string) (backend.Value, error) {
	ms, err := parseInteger(args[1])
	e, ok := c.get(args[0])
	if err != nil || !ok {
		return integer(0), err
	}
	if ms <= 0 {
		return cmdDel(c, args[:1])
	}
	e.expiresAt = c.millis() + ms
	c.data[args[0]] = e
	return integer(1), nil
}

// page is the number of keys in one SCAN reply. It is small, so that tests see several pages.
const page = 10

// cmdScan is SCAN cursor MATCH glob COUNT n, in key order. The cursor is the last key returned, in quotes.
func cmdScan(c client, args []string) (backend.Value, error) {
	after, _ := strconv.Unquote(args[0])
	var keys []backend.Value
	for key := range c.data {
		if _, ok := c.get(key); ok && key > after && backend.GlobMatches(args[2], key) {
			keys = append(keys, text(key))
		}
	}
	slices.SortFunc(keys, func(a, b backend.Value) int { return strings.Compare(a.Text, b.Text) })
	if len(keys) > page {
		return list(text(strconv.Quote(keys[page-1].Text)), list(keys[:page]...)), nil
	}
	return list(text("0"), list(keys...)), nil
}
