package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/core/admin/check"
	"github.com/redlock-go/redlock/internal/core/diag"
	"github.com/redlock-go/redlock/internal/core/nodeset"
)

// This file tells a user who has forgotten --prefix which prefixes are in use. Without it, a healthy deployment would
// look as if it had lost its data.
//
// A Locker reads the seals with its first calls anyway. So the command's writers look at what it has seen before each line,
// and a prefix that has a seal costs no request.

// prefixScanLimit bounds the search for other prefixes. Only a scan of all keys finds them, because an ACL confines each
// client to the keys of its own prefix, so that none could keep a list.
const prefixScanLimit = 2 * time.Second

// prefixWatch is the Locker of the command, until its prefix has been warned of. The zero value watches nothing.
type prefixWatch struct {
	mu    sync.Mutex // is held during the search, so that no line overtakes the warning
	set   *nodeset.Set
	nodes []redlock.Node
}

// open returns the command's Locker for nodes, with the options from the flags followed by more.
func (a *app) open(nodes []redlock.Node, more ...redlock.Option) (*redlock.Locker, error) {
	l, err := redlock.New(nodes, append(a.options(), more...)...)
	if err != nil {
		return nil, err
	}

	a.prefix.mu.Lock()
	defer a.prefix.mu.Unlock()
	a.prefix.set = nodeset.Of(l)
	a.prefix.nodes = nodes
	return l, nil
}

// watchPrefixOf reads the seals of nodes that the command's Locker does not have, so that the warning is about them.
func (a *app) watchPrefixOf(nodes []redlock.Node) {
	l, err := a.open(nodes, redlock.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return // the command reports what is wrong with its nodes
	}
	defer l.Close()

	nodeset.Of(l).ReadSealedTTL(a.ctx)
}

// warnOfPrefix prints the warning of [app.tellPrefixes].
func (a *app) warnOfPrefix() {
	a.tellPrefixes(func(text string) { fmt.Fprintln(lineWriter{a.errs}, "redlock: warning:", text) })
}

// tellPrefixes calls tell once if the Locker has met no seal, and the nodes have or may have other prefixes.
func (a *app) tellPrefixes(tell func(text string)) {
	w := &a.prefix
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.set == nil || !w.set.Deployment.WasUnsealed() {
		return
	}

	// A node that has lost its data may have answered first, and the others only during the search.
	if text := a.describePrefixes(w.nodes); text != "" && w.set.Deployment.WasUnsealed() {
		tell(text)
	}
	w.set = nil
}

// describePrefixes searches the nodes for other prefixes, and returns "" if they have none or cannot be reached.
func (a *app) describePrefixes(nodes []redlock.Node) string {
	// The command's own Locker is closed by the time that its error is printed.
	l, err := redlock.New(nodes, append(a.options(), redlock.WithLogger(slog.New(slog.DiscardHandler)))...)
	if err != nil {
		return ""
	}
	defer l.Close()

	ctx, cancel := context.WithTimeout(a.ctx, prefixScanLimit)
	defer cancel()
	others, err := check.OtherPrefixes(ctx, nodeset.Of(l))

	text := fmt.Sprintf("the nodes had no seal for the prefix %q", a.flags.Prefix)
	isCutShort := err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded)
	switch {
	case len(others) == 1:
		text += fmt.Sprintf(", but have one for %s; if you mean its locks, give --prefix=%s", check.ListPrefixes(others), shellWord(others[0]))
	case len(others) > 1:
		text += fmt.Sprintf(", but have one for %s; if you mean the locks of one of these, give it with --prefix", check.ListPrefixes(others))
	case diag.LacksRight(err):
		text += ", and refuse the SCAN that would show others; unless the prefix is new, give that of your clients with --prefix"
	case !isCutShort:
		return ""
	}

	if isCutShort {
		text += fmt.Sprintf("; the search for other prefixes was stopped after %v, and redlock check --scan-for 0s finds all", prefixScanLimit)
	}
	return text
}

// afterPrefixWarning is a writer whose text never precedes that of [app.warnOfPrefix].
type afterPrefixWarning struct {
	a *app
	w io.Writer
}

func (p afterPrefixWarning) Write(text []byte) (int, error) {
	p.a.warnOfPrefix()
	return p.w.Write(text)
}
