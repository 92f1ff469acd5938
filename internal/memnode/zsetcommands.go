package memnode

import (
	"cmp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file has the commands on sorted sets, whose scores are integers here.

// onSet makes a command of a function on the set at the first argument. A set exists as long as it has members.
func onSet(run func(z *zset, args []string) (backend.Value, error)) func(client, []string) (backend.Value, error) {
	return func(c client, args []string) (backend.Value, error) {
		e, exists := c.get(args[0])
		if !exists {
			e.set = newZset(nil)
		} else if e.set == nil {
			return null, errWrongType
		}
		v, err := run(e.set, args[1:])
		if len(e.set.sorted) == 0 {
			delete(c.data, args[0])
		} else if !exists {
			c.data[args[0]] = e
		}
		return v, err
	}
}

// cmdZAdd is ZADD key [XX] score member ….
func cmdZAdd(z *zset, args []string) (backend.Value, error) {
	onlyUpdates, countsChanges := strings.EqualFold(args[0], "xx"), strings.EqualFold(args[0], "ch")
	if onlyUpdates || countsChanges {
		args = args[1:]
	}
	if len(args)%2 != 0 {
		return null, errOption
	}
	before, changed := len(z.sorted), 0
	for pair := range slices.Chunk(args, 2) {
		score, err := parseInteger(pair[0])
		if err != nil {
			return null, err
		}
		old, has := z.scores[pair[1]]
		if has || !onlyUpdates {
			z.add(pair[1], score)
		}
		if !has || old != score {
			changed++
		}
	}
	if countsChanges {
		return integer(changed), nil
	}
	return integer(len(z.sorted) - before), nil
}

func cmdZRem(z *zset, members []string) (backend.Value, error) {
	before := len(z.sorted)
	for _, who := range members {
		z.remove(who)
	}
	return integer(before - len(z.sorted)), nil
}

func cmdZPopMin(z *zset, _ []string) (backend.Value, error) {
	if len(z.sorted) == 0 {
		return list(), nil
	}
	first := z.sorted[0]
	z.remove(first.name)
	return list(text(first.name), decimal(first.score)), nil
}

func cmdZCard(z *zset, _ []string) (backend.Value, error) { return integer(len(z.sorted)), nil }

func cmdZScore(z *zset, args []string) (backend.Value, error) {
	if score, ok := z.scores[args[0]]; ok {
		return decimal(score), nil
	}
	return null, nil
}

// cmdZRange is ZRANGE key first last [WITHSCORES].
func cmdZRange(z *zset, args []string) (backend.Value, error) {
	first, badFirst := parseInteger(args[0])
	last, badLast := parseInteger(args[1])
	if err := cmp.Or(badFirst, badLast); err != nil {
		return null, err
	}
	size := int64(len(z.sorted))
	if first < 0 {
		first = max(0, size+first)
	}
	if last < 0 {
		last += size
	}
	end := max(0, min(last, size-1)+1)
	return listMembers(z.sorted[min(first, end):end], args[2:])
}

// cmdZRangeByScore is ZRANGEBYSCORE key least most [WITHSCORES | LIMIT 0 count].
func cmdZRangeByScore(z *zset, args []string) (backend.Value, error) {
	least, excludesLeast := strings.CutPrefix(args[0], "(")
	most, excludesMost := strings.CutPrefix(args[1], "(")
	first, badLeast := z.countBelow(least, excludesLeast)
	end, badMost := z.countBelow(most, !excludesMost)
	if badLeast != nil || badMost != nil {
		return null, backend.RefusalError("ERR min or max is not a float")
	}
	found, options := z.sorted[min(first, end):end], args[2:]
	if len(options) == 3 && strings.EqualFold(options[0], "limit") && options[1] == "0" {
		count, err := strconv.ParseUint(options[2], 10, 31)
		if err != nil {
			return null, errOption
		}
		found, options = found[:min(len(found), int(count))], nil
	}
	return listMembers(found, options)
}

// countBelow returns how many members have a score below bound, which may be infinite.
func (z *zset) countBelow(bound string, orEqual bool) (int, error) {
	limit, err := strconv.ParseFloat(bound, 64)
	return sort.Search(len(z.sorted), func(i int) bool {
		if orEqual {
			return float64(z.sorted[i].score) > limit
		}
		return float64(z.sorted[i].score) >= limit
	}), err
}

func listMembers(members []member, options []string) (backend.Value, error) {
	withScores := len(options) == 1 && strings.EqualFold(options[0], "withscores")
	if len(options) > 0 && !withScores {
		return null, errOption
	}
	var items []backend.Value
	for _, m := range members {
		items = append(items, text(m.name))
		if withScores {
			items = append(items, decimal(m.score))
		}
	}
	return list(items...), nil
}
