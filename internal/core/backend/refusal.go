package backend

import (
	"errors"
	"strings"
)

// WithoutArgs is an error without the arguments of a command that the server does
// not know. Servers repeat them, and where AUTH was renamed they are the password:
//
//	ERR unknown command 'AUTH', with args beginning with: 'user' 'secret'
//
// What a server said passes through it before anything else looks at it. Other
// errors stay what they are.
func WithoutArgs(err error) error {
	if err == nil {
		return nil
	}
	text, _, found := strings.Cut(err.Error(), "with args beginning with")
	if !found {
		return err
	}
	text = strings.TrimRight(text, ", ")
	var refusal interface{ RedisError() }
	if errors.As(err, &refusal) {
		return RefusalError(text)
	}
	return errors.New(text)
}

// RefusalError is a server's word, as go-redis knows it by its method. It wraps nothing:
// what it stands for may have the arguments.
type RefusalError string

func (r RefusalError) Error() string { return string(r) }

// RedisError is how go-redis tells it from what befell the connection.
func (RefusalError) RedisError() {}
