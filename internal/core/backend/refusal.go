package backend

import (
	"errors"
	"strings"
)

// WithoutArgs removes the command's arguments from an "unknown command" error. Servers echo them, and if AUTH was
// renamed they include the password:
//
//	ERR unknown command 'AUTH', with args beginning with: 'user' 'secret'
//
// Every error from a server must pass through WithoutArgs before any other use. Other errors are returned unchanged.
func WithoutArgs(err error) error {
	if err == nil {
		return nil
	}

	text, _, found := strings.Cut(err.Error(), "with args beginning with")
	if !found {
		return err
	}
	text = strings.TrimRight(text, ", ")

	// An error reply must stay one, or it would be taken for a broken connection.
	var refusal interface{ RedisError() }
	if errors.As(err, &refusal) {
		return RefusalError(text)
	}
	return errors.New(text)
}

// RefusalError is an error reply from a server. It does not wrap the original error, which may contain the command's
// arguments.
type RefusalError string

func (r RefusalError) Error() string { return string(r) }

// RedisError implements redis.Error, by which go-redis distinguishes error replies from connection errors.
func (RefusalError) RedisError() {}
