package main

import (
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"
	"time"
)

// twoCommands has an argument that looks like a command.
const twoCommands = "*1\r\n$4\r\nPING\r\n*2\r\n$4\r\nECHO\r\n$14\r\n*1\r\n$4\r\nPING\r\n\r\n"

// TestLink: bytes that are in flight when a side closes still arrive, and are counted.
func TestLink(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer echo.Close()
	go func() {
		if c, err := echo.Accept(); err == nil {
			io.Copy(c, c)
			c.Close()
		}
	}()

	l, err := newLink(t.Context(), echo.Addr().String(), time.Millisecond, time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	conn, err := l.dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	io.WriteString(conn, twoCommands)
	conn.(*net.TCPConn).CloseWrite()
	if got, err := io.ReadAll(conn); err != nil || string(got) != twoCommands {
		t.Errorf("echo: %q, %v", got, err)
	}

	got := [...]int64{l.opened.Load(), l.open.Load(), l.commands.Load(), l.sent.Load(), l.received.Load()}
	if want := [...]int64{1, 0, 2, int64(len(twoCommands)), int64(len(twoCommands))}; got != want {
		t.Errorf("opened, open, commands, sent, received = %v, want %v", got, want)
	}

	l.close()
	if _, err := l.dial(t.Context()); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("dial after close: %v", err)
	}
}

func TestMeterCountsSplitCommands(t *testing.T) {
	var l link
	io.Copy(io.Discard, &meter{link: &l, client: iotest.OneByteReader(strings.NewReader(twoCommands))})
	if got := l.commands.Load(); got != 2 {
		t.Errorf("%d commands, want 2", got)
	}
}

func TestMeterCountsRepeatsAsPolls(t *testing.T) {
	const a, b = "*2\r\n$3\r\nGET\r\n$1\r\na\r\n", "*2\r\n$3\r\nGET\r\n$1\r\nb\r\n"
	var l link
	io.Copy(io.Discard, &meter{link: &l, client: iotest.HalfReader(strings.NewReader(a + a + a + b + a))})
	if commands, polls := l.commands.Load(), l.polls.Load(); commands != 5 || polls != 2 {
		t.Errorf("%d commands and %d polls, want 5 and 2", commands, polls)
	}
}
