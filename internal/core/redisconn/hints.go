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

// This file adds advice to the errors of connecting. A wrong port, a wrong choice of TLS and a stopped server all show
// as EOF or as a timeout, which alone does not tell the user what to change.

// isHangUp reports whether err says that the other side has closed the connection.
func isHangUp(err error) bool {
	return !diag.IsFromCallback(err) && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE))
}

// speaksTLS reports whether this package encrypts the connections. A user's Dialer must do its own TLS.
func (d *Dialer) speaksTLS() bool { return d.Options.TLSConfig != nil && d.Options.Dialer == nil }

// withTLS returns the advice to turn TLS on.
func (d *Dialer) withTLS() string {
	if d.Options.Dialer != nil {
		return diag.ForReader("let the Dialer do the TLS handshake, with a certificate if the server wants one", diag.WithTLS())
	}
	return diag.WithTLS()
}

// stoppedAdvice is for a server that hangs up, and has answered before.
const stoppedAdvice = "it has answered before: see whether it has stopped or has too many clients"

// peerAdvice is for a server that hangs up, while its peers answer.
const peerAdvice = "its peers answer: see whether it has stopped, has too many clients, or is set up unlike them"

// proxyHangsUp continues the advice for a server that hangs up, and has never answered.
const proxyHangsUp = ". Some proxies hang up on commands that they do not know: " + diag.ProxyAdvice

// plainPortAdvice continues the advice for a server that fails the TLS handshake, while its peers answer. They may have
// done so at configured ports, and announce those without TLS.
const plainPortAdvice = "; if it is announced with its port without TLS, set tls-cluster yes, or for sentinels tls-replication yes"

// explainHangUp adds the likely causes to the error of a connection that was closed before its first reply. A server
// that rejects the client's certificate closes the connection at once, and its alert is usually lost. A TLS port sends
// nothing that a client without TLS could read. Other errors are returned unchanged.
func (d *Dialer) explainHangUp(ctx context.Context, timeout time.Duration, err error) error {
	if !isHangUp(err) {
		return err
	}
	err = fmt.Errorf("the server hung up: %w", err)

	if d.speaksTLS() && d.hasAnswered() {
		return &diag.Hinted{Err: err, Do: stoppedAdvice + ", or no longer trusts the client's certificate"}
	}
	if d.speaksTLS() {
		return diag.Guess(err, "over TLS a server hangs up like this on a client without a certificate that it trusts, and a proxy when its server is down: "+
			"start that server, or give "+diag.ClientCertificate()+proxyHangsUp, peerAdvice)
	}

	// The server's own reason is better than a guess.
	if message := d.readCloseReason(ctx, timeout); message != "" {
		return errors.New(message)
	}

	if d.hasAnswered() {
		return &diag.Hinted{Err: err, Do: stoppedAdvice}
	}
	// The advice on ports and TLS does not apply to a Unix socket.
	if d.Options.Network == "unix" {
		return &diag.Hinted{Err: err, Do: "check what listens on this socket" + proxyHangsUp}
	}
	return diag.Guess(err, "a TLS port hangs up like this, and so do a proxy whose server is down and a server that is not Redis: "+
		"check the port and the server, and for TLS "+d.withTLS()+proxyHangsUp, peerAdvice)
}

// explainSilence adds the likely causes to the timeout of a connection's first request. Some TLS ports wait in silence
// for a handshake, and a Redis without TLS waits for the end of what it takes for a command.
func (d *Dialer) explainSilence(late error) error {
	do := "see whether the server hangs or is cut off, or " + diag.MoreTime()
	amongPeers := do
	switch {
	case d.hasAnswered(): // the port and the choice of TLS were right before
	case d.speaksTLS():
		do = "if the server speaks no TLS on its port, give its TLS port, or " + diag.WithoutTLS() + ", and otherwise " + do
		amongPeers += plainPortAdvice
	case d.Options.Network != "unix":
		do = "if the port requires TLS, " + d.withTLS() + ", and otherwise " + do
	}
	return diag.Guess(fmt.Errorf("connected, but no answer within the node timeout: %w", late), do, amongPeers)
}

// checkFirstByte returns an error if no reply of a Redis server begins with b.
func (d *Dialer) checkFirstByte(b byte) error {
	const tlsAlert = 0x15
	switch {
	case strings.IndexByte("+-:$*%", b) >= 0: // the type markers of RESP
		return nil
	case b == tlsAlert:
		return &diag.Hinted{Err: errors.New("the port requires TLS"), Do: d.withTLS()}
	}
	return &diag.Hinted{Err: errors.New("the server does not speak the Redis protocol"), Do: "correct the port, or check what listens there"}
}

// isWrongPassword reports whether err says that the server has refused the credentials.
func isWrongPassword(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "WRONGPASS") || strings.Contains(err.Error(), "invalid password"))
}

// explainWrongPassword adds the likely cause to a WRONGPASS error: characters that a file may have added to the password,
// or a user that the server may not have. The password itself is never trimmed, since such characters may be part of it.
func explainWrongPassword(err error, username, password string) error {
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
	case username != "" && username != "default":
		return fmt.Errorf("%w (a user name was sent: leave it out if the server has only a password)", err)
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
	line, _ := bufio.NewReader(io.LimitReader(nc, 4<<10)).ReadString('\n') // whatever has arrived before an error will do
	message, refused := strings.CutPrefix(line, "-")
	if !refused {
		return ""
	}
	message, _, _ = strings.Cut(strings.TrimSpace(message), ". ") // the rest is a page of advice
	return message
}

// explainOpen adds a remedy to the error of a failed dial.
func (d *Dialer) explainOpen(err error) error {
	if _, hinted := errtype.As[*diag.Hinted](err); hinted {
		return err
	}
	if d.Options.Network == "unix" {
		return explainSocketError(err)
	}
	return explainDialError(err)
}

// explainHandshake adds a remedy to the error of a failed TLS handshake. diag.TLSAdvice has those for TLS's own errors.
func (d *Dialer) explainHandshake(err error) error {
	if !isHangUp(err) {
		return diag.ExplainMissingSAN(err)
	}

	err = fmt.Errorf("the server hung up in the TLS handshake: %w", err)
	if d.hasAnswered() {
		return &diag.Hinted{Err: err, Do: stoppedAdvice}
	}
	return diag.Guess(err, "a port without TLS hangs up like this, and so does a proxy whose server is down: "+
		"check the port and the server, and if it has no TLS, "+diag.WithoutTLS(), peerAdvice+plainPortAdvice)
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
	return &diag.Hinted{Err: err, Do: do}
}

// explainDialError explains a host or a port that cannot be reached.
func explainDialError(err error) error {
	const reach = "check the address, and whether the host is down, or a firewall or a private network keeps this machine out"
	var do string
	switch _, unresolved := errtype.As[*net.DNSError](err); {
	case unresolved:
		do = "correct the host name, or check the DNS resolver: a container's or a platform's internal name resolves only inside its network"
	case errors.Is(err, syscall.ECONNREFUSED):
		do = "no server listens there: start it, or correct the address"
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		do = reach
	case diag.IsTimeout(err):
		err = fmt.Errorf("no connection within the node timeout: %w", err)
		do = reach + ", or for a distant server " + diag.MoreTime()
	default:
		return err
	}
	return &diag.Hinted{Err: err, Do: do}
}
