package diag

import (
	"errors"
	"fmt"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file sorts configuration errors by what must be fixed. Whoever makes a Config sets its kind, and whoever sums
// up several passes theirs on, so that no caller has to read a message.

// The kinds of ErrConfig that callers test for with errors.Is. The root package exports them.
var (
	ErrDenied   = errors.New("redlock: access denied")
	ErrNoInfo   = errors.New("redlock: the server does not offer all of INFO")
	ErrTLS      = errors.New("redlock: TLS settings do not match")
	ErrTopology = errors.New("redlock: another kind of server")
	ErrSealed   = errors.New("redlock: sealed for other settings")
)

// Kind is a set of causes of a [Config]. It is empty for an error that has no kind, such as that of an argument.
type Kind uint8

// The causes of a Config.
const (
	NoAccess      Kind = 1 << iota // the client is not let in, as for a wrong password
	NoRight                        // the user lacks an ACL right
	NoCommand                      // the server lacks a command, or has it under another name
	NoInfo                         // the server refuses INFO, or hides one of its fields
	WrongTLS                       // one side refuses the certificate of the other, or speaks no TLS
	WrongTopology                  // a server, a sentinel or a Cluster's member was given as one of the others
	OtherSeal                      // the node is sealed for other settings
)

// kindsOfError has the causes that each exported error stands for.
var kindsOfError = [...]struct {
	err  error
	kind Kind
}{
	{ErrDenied, NoAccess | NoRight | NoCommand},
	{ErrNoInfo, NoInfo},
	{ErrTLS, WrongTLS},
	{ErrTopology, WrongTopology},
	{ErrSealed, OtherSeal},
}

// Has reports whether k has one of the causes in some.
func (k Kind) Has(some Kind) bool { return k&some != 0 }

// matches reports whether target stands for one of the causes in k.
func (k Kind) matches(target error) bool {
	for _, row := range kindsOfError {
		if target == row.err { //nolint:errorlint // errors.Is does the unwrapping
			return k.Has(row.kind)
		}
	}
	return false
}

// Wrong is the function [Wrong] for an error of this kind.
func (k Kind) Wrong(what, value, rule string) *Config {
	return &Config{What: what, Value: value, Rule: rule, Kind: k}
}

// KindOf returns the kind of the Config in err, which is empty if there is none.
func KindOf(err error) Kind {
	if e, ok := errtype.As[*Config](err); ok {
		return e.Kind
	}
	return 0
}

// KindOfAll returns the kind of an error that sums up those of several servers. Such an error says that the client
// cannot use them at all, so a missing right is no longer one that [LacksRight] lets a caller do without.
func KindOfAll(all []Server) (kind Kind) {
	for _, s := range all {
		kind |= KindOf(s.Err)
	}

	if kind.Has(NoRight | NoCommand) {
		return kind&^(NoRight|NoCommand) | NoAccess
	}
	return kind
}

// infoError is a server's refusal of INFO.
type infoError struct{ refusal error }

func (e *infoError) Error() string {
	return fmt.Sprintf("%v (INFO is needed to detect restarts, and an ACL grants it with +info; best effort works without it, but allows two holders)", e.refusal)
}

func (e *infoError) Unwrap() error { return e.refusal }

// NeedsInfo returns the error of a node that cannot vote because of a refusal of INFO. If [Explain] finds that refusal
// permanent, the Config has the kind NoInfo, too.
func NeedsInfo(refusal error) error { return &infoError{refusal} }

// Refused returns the Config for the reply err of a server, with the advice do.
func (k Kind) Refused(err error, do string) *Config {
	if _, ok := errtype.As[*infoError](err); ok {
		k |= NoInfo
	}
	return k.Wrong(refused, err.Error(), do)
}

// refused is the subject of a Config that stands for a server's reply, whose text is in Value.
const refused = "refused"
