package redisconn

import (
	"bytes"
	"iter"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
)

// This file reads a master's links to its replicas from INFO replication. Every closing check has that text.

// link is a line such as slave0:ip=…,port=…,state=online,offset=…,lag=seconds.
type link struct {
	addr, port, state, offset, lag string
}

// links returns the links that the text lists.
func links(replication infoText) iter.Seq[link] {
	return func(yield func(link) bool) {
		for line := range bytes.Lines(replication) {
			rest, isOfReplica := bytes.CutPrefix(line, []byte("slave"))
			isNumbered := isOfReplica && len(rest) > 0 && '0' <= rest[0] && rest[0] <= '9'
			if isNumbered && !yield(parseLink(string(bytes.TrimSpace(rest)))) {
				return
			}
		}
	}
}

func parseLink(line string) (l link) {
	var ip string
	_, fields, _ := strings.Cut(line, ":")
	for word := range strings.SplitSeq(fields, ",") {
		switch name, value, _ := strings.Cut(word, "="); name {
		case "ip":
			ip = value
		case "port":
			l.port = value
		case "state":
			l.state = value
		case "offset":
			l.offset = value
		case "lag":
			l.lag = value
		}
	}
	l.addr = net.JoinHostPort(ip, l.port)
	return l
}

// promotable returns the replicas that could take the master's place, each address once, with its longest silence.
//
// A backup tool listens on no port. A replica with offset 0 has acknowledged nothing, and is still loading its data. The exception
// is the first replica of a master that has had nothing to replicate, which is recognized by a backlog that starts at offset 1.
func promotable(replication infoText) (all []backend.Replica) {
	for l := range links(replication) {
		lag, err := strconv.ParseUint(l.lag, 10, 31)
		wasInSync := l.offset != "0" || replication.text("repl_backlog_first_byte_offset") == "1"
		if err != nil || l.state != "online" || l.port == "0" || !wasInSync {
			continue
		}

		i := slices.IndexFunc(all, func(r backend.Replica) bool { return r.Addr == l.addr })
		if i < 0 {
			i = len(all)
			all = append(all, backend.Replica{Addr: l.addr})
		}
		all[i].Silence = max(all[i].Silence, clock.Of(int64(lag), time.Second))
	}
	return all
}

// longestSilence returns that of any replica, or 0 if there is none.
func longestSilence(replication infoText) (longest time.Duration) {
	for _, r := range promotable(replication) {
		longest = max(longest, r.Silence)
	}
	return longest
}
