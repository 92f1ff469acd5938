package redisconn

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/errtype"
)

// explainHangUp adds the likely cause to the error of a connection that was closed before its first reply. A server
// that rejects the client's certificate closes the connection at once, and its alert is usually lost. A TLS port sends
// nothing that a client without TLS could read. Other errors are returned unchanged.
func (d *Dialer) explainHangUp(ctx context.Context, timeout time.Duration, err error) error {
	if diag.IsFromCallback(err) || !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		return err
	}
	if d.Options.TLSConfig != nil {
		return fmt.Errorf("%w; over TLS a server hangs up like this on a client without a certificate that it trusts: "+
			"give cert_file and key_file (TLSConfig.Certificates)", err)
	}
	if message := d.readCloseReason(ctx, timeout); message != "" {
		return errors.New(message)
	}
	if d.Options.Network == "unix" {
		return err
	}
	return fmt.Errorf("%w; a proxy hangs up like this when its server is down, and a server when its port speaks TLS: "+
		"start it, or use rediss:// (Options.TLSConfig)", err)
}

// isWrongPassword reports whether err says that the server has refused the credentials.
func isWrongPassword(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "WRONGPASS") || strings.Contains(err.Error(), "invalid password"))
}

// explainWrongPassword adds a hint to a WRONGPASS error if the password has characters that a file may have added. The
// password itself is never trimmed, since such characters may be part of it.
func explainWrongPassword(err error, password string) error {
	if !isWrongPassword(err) {
		return err
	}
	var has string
	switch {
	case strings.ContainsAny(password, "\r\n"):
		has = "a line break"
	case strings.HasPrefix(password, "\ufeff"):
		has = "a byte order mark"
	case strings.TrimSpace(password) != password:
		has = "leading or trailing white space"
	case strings.Trim(password, "\"'") != password:
		has = "quotes"
	default:
		return err
	}
	return fmt.Errorf("%w (the password has %s: remove what a file or a template has added)", err, has)
}

// readCloseReason returns the error message of a server that closes connections at once, as in protected mode or with
// too many clients, or "" if there is none. The message is lost on a connection to which the client has written, so
// this function opens a new one and only reads.
func (d *Dialer) readCloseReason(ctx context.Context, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, firstAnswer*timeout) // Close may be waiting
	defer cancel()
	nc, err := d.open(ctx, timeout, func(context.Context, *socket) error { return nil })
	if err != nil {
		return ""
	}
	defer nc.close()
	if err := nc.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return ""
	}
	line, _ := bufio.NewReader(io.LimitReader(nc, 4<<10)).ReadString('\n')
	message, refused := strings.CutPrefix(line, "-")
	if !refused {
		return ""
	}
	message, _, _ = strings.Cut(strings.TrimSpace(message), ". ") // the rest is a page of advice
	return message
}

// explainOpen adds a remedy to an error from before the login.
func (d *Dialer) explainOpen(err error) error {
	switch {
	case d.Options.Network == "unix":
		return explainSocketError(err)
	case diag.IsTimeout(err) && d.Options.TLSConfig != nil:
		return &diag.Hinted{Err: err, Do: "check whether the server hangs, is unreachable, or speaks no TLS on its port (then give its TLS port, or use redis://)"}
	}
	return explainDialError(diag.ExplainMissingSAN(err))
}

// explainSocketError explains a Unix socket that cannot be reached.
func explainSocketError(err error) error {
	var do string
	switch {
	case errors.Is(err, fs.ErrNotExist):
		do = "there is no such socket: start the server, or give the path that its setting unixsocket names"
	case errors.Is(err, syscall.ECONNREFUSED):
		do = "nobody listens on this socket: start the server, or give the path that its setting unixsocket names"
	case errors.Is(err, fs.ErrPermission):
		do = "this user may not open the socket: check the server's setting unixsocketperm and the permissions of the directory"
	default:
		return err
	}
	return fmt.Errorf("%w; %s", err, do)
}

// explainDialError adds a remedy to the error of a failed dial.
func explainDialError(err error) error {
	if _, ok := errtype.As[*net.DNSError](err); ok {
		return fmt.Errorf("%w; correct the host name, or check the DNS resolver", err)
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("%w; no server listens there: start it, or correct the address", err)
	}
	return diag.Timeout(err)
}
