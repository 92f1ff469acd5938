package redisproc

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
)

// This file has the routine events that change a master's replication id although it loses no data.

// Backup fetches a snapshot as redis-cli --rdb does, and discards it. The server takes that for a replica, so
// one without a backlog makes one, and draws a new replication id.
func (s *Server) Backup(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()

	conn, err := new(net.Dialer).DialContext(ctx, "tcp", s.Addr())
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // interrupts a blocked read

	in := bufio.NewReader(conn)
	var reply string
	// The commands go one at a time, since SYNC is refused while replies are pending. Only the last reply is checked:
	// servers before 6.2 refuse rdb-only, and work without it.
	for _, command := range []string{"REPLCONF capa eof", "REPLCONF rdb-only 1", "SYNC"} {
		if _, err := io.WriteString(conn, command+"\r\n"); err != nil {
			return err
		}
		for reply = ""; reply == ""; reply = strings.TrimSpace(reply) { // empty lines keep the connection alive
			reply, err = in.ReadString('\n')
			if err != nil {
				return fmt.Errorf("%s: %s: %w", s.Addr(), command, err)
			}
		}
	}

	if err := skipSnapshot(in, reply); err != nil {
		return fmt.Errorf("%s: SYNC: %w", s.Addr(), err)
	}
	return nil
}

// skipSnapshot reads a snapshot to its end. The header has its length, or the mark that follows it.
func skipSnapshot(in *bufio.Reader, header string) error {
	mark, streamed := bytes.CutPrefix([]byte(header), []byte("$EOF:"))
	if !streamed {
		size, err := strconv.Atoi(strings.TrimPrefix(header, "$"))
		if err != nil {
			return errors.New(header)
		}
		_, err = in.Discard(size)
		return err
	}

	for {
		next, err := in.Peek(len(mark))
		if err != nil || bytes.Equal(next, mark) {
			return err
		}
		_, _ = in.Discard(1) // cannot fail, since Peek has buffered the byte
	}
}

// FreeBacklog makes a master free its backlog and draw a new replication id, as it does an hour after its last
// replica or backup. The given replicas stay away until then, and are in sync again when it returns.
func (s *Server) FreeBacklog(ctx context.Context, replicas ...*Server) error {
	// The backup makes sure that there is a backlog. Wrong credentials keep the replicas from reconnecting.
	err := s.Backup(ctx)
	for _, r := range replicas {
		err = errors.Join(err, r.Login(ctx, "nobody", "nothing"))
	}

	if err == nil {
		err = errors.Join(s.set(ctx, "repl-backlog-ttl", 1), s.DropReplicas(ctx))
	}
	if err == nil {
		err = s.await(ctx, "repl_backlog_active:0")
	}

	// The default settings are restored after an error too.
	err = errors.Join(err, s.set(ctx, "repl-backlog-ttl", 3600))
	for _, r := range replicas {
		err = errors.Join(err, r.Login(ctx, "", ""))
	}
	for _, r := range replicas {
		err = errors.Join(err, r.await(ctx, linkUp))
	}
	return err
}

// Login sets what a replica says to its master when it next connects. With a user that the master does not
// know it stays without a link.
func (s *Server) Login(ctx context.Context, user, password string) error {
	return errors.Join(s.set(ctx, "masteruser", user), s.set(ctx, "masterauth", password))
}

// DropReplicas closes a master's connections to its replicas.
func (s *Server) DropReplicas(ctx context.Context) error {
	cl := s.newClient()
	defer cl.Close()
	return cl.ClientKillByFilter(ctx, "type", "replica").Err()
}

// set changes a setting by CONFIG SET, and retries if that fails.
func (s *Server) set(ctx context.Context, name string, value any) error {
	return retry(ctx, func() error { return send(ctx, s, "config", "set", name, value) })
}

// linkUp is in the INFO of a replica that is in sync.
const linkUp = "master_link_status:up"

// shows returns an error unless INFO replication has the line.
func (s *Server) shows(ctx context.Context, line string) error {
	info, err := query(ctx, s, "info", "replication")
	if err == nil && !strings.Contains(info, line+"\r\n") {
		err = fmt.Errorf("%s does not show %s%s", s.Addr(), line, s.lastLog())
	}
	return err
}

// await waits until INFO replication has the line.
func (s *Server) await(ctx context.Context, line string) error {
	return retry(ctx, func() error { return s.shows(ctx, line) })
}
