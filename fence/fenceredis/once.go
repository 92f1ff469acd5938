package fenceredis

import "github.com/redis/go-redis/v9"

// once is a command that the client never retries. By default it resends a command whose reply was lost, which would
// run the command twice.
type once struct{ *redis.Cmd }

// NoRetry tells go-redis not to resend the command.
func (once) NoRetry() bool { return true }
