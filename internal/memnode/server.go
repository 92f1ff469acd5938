package memnode

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
)

// This file has the commands about the server and its connections.

func cmdTime(c client, _ []string) (backend.Value, error) {
	now := time.UnixMicro(c.micros)
	return list(decimal(now.Unix()), decimal(int64(now.Nanosecond()/1000))), nil
}

func cmdInfo(c client, args []string) (backend.Value, error) { return text(c.info(args[0])), nil }

// info returns the fields of a section of INFO that the lock reads.
func (n *Node) info(section string) string {
	switch section {
	case "server":
		version := "7.0.15"
		if n.hasMinReplicas && !n.refusesScripts {
			version = "6.2.6"
		}
		mode := "standalone"
		if n.inCluster {
			mode = "cluster"
		}
		return fmt.Sprintf("redis_version:%s\r\nredis_mode:%s\r\nrun_id:%s\r\nuptime_in_seconds:%d\r\n", version, mode, n.runID, n.now().Sub(n.startedAt)/time.Second)
	case "clients":
		return fmt.Sprintf("connected_clients:%d\r\n", n.clients)
	case "memory":
		return fmt.Sprintf("maxmemory:%d\r\nmaxmemory_policy:%s\r\n", n.maxMemory, n.policy)
	case "persistence":
		return fmt.Sprintf("aof_enabled:%d\r\n", oneIf(!n.snapshots)) // Kill and Start lose nothing
	case "stats":
		return fmt.Sprintf("evicted_keys:%d\r\ntotal_net_repl_input_bytes:%d\r\nsync_full:%d\r\n", n.evicted, oneIf(n.promoted), oneIf(n.syncedRun == n.runID))
	case "replication":
		return n.infoReplication()
	}
	return ""
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}

// infoReplication models no offsets: all nodes that left a history did so at the same one.
func (n *Node) infoReplication() string {
	role, fork := "master", "-1"
	if n.replica {
		role = "slave"
	}
	if n.former != "" {
		fork = "1"
	}
	var replicas strings.Builder
	if n.hasMinReplicas {
		fmt.Fprintf(&replicas, "min_slaves_good_slaves:%d\r\n", oneIf(!n.lacksReplicas))
	}
	for i, addr := range n.replicaAddrs {
		host, port, _ := strings.Cut(addr, ":")
		fmt.Fprintf(&replicas, "slave%d:ip=%s,port=%s,state=online,offset=1,lag=%d\r\n", i, host, port, n.silence()/time.Second)
	}
	return "role:" + role + "\r\nmaster_replid:" + n.replid + "\r\nmaster_replid2:" + n.former + "\r\nsecond_repl_offset:" + fork +
		"\r\nconnected_slaves:" + strconv.Itoa(len(n.replicaAddrs)) + "\r\n" + replicas.String()
}

// cmdClient is CLIENT ID, CLIENT INFO and CLIENT KILL ID id [ADDR addr].
func cmdClient(c client, args []string) (backend.Value, error) {
	switch {
	case args[0] == "id":
		return integer(c.session.id), nil
	case args[0] == "info":
		return text("addr=" + c.session.addr), nil
	case args[0] != "kill" || len(args) < 3:
		return null, errOption
	}
	id, err := parseInteger(args[2])
	for other := range c.sessions {
		isAtAddr := len(args) < 5 || other.addr == args[4]
		if other != c.session && other.id == id && isAtAddr {
			c.closeSession(other)
			return integer(1), nil
		}
	}
	return integer(0), err
}
