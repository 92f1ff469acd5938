package locktest

import (
	"sync"
	"time"

	"github.com/redlock-go/redlock/internal/core/backend"
	"github.com/redlock-go/redlock/internal/core/clock"
	"github.com/redlock-go/redlock/internal/core/seal"
	"github.com/redlock-go/redlock/internal/core/trust"
)

// This file has answers for tests that drive package protocol by hand. Only a verdict of package trust can make a vote.

// Grant returns the answer of a node that votes, and has granted a lock.
var Grant = sync.OnceValue(func() trust.Answer { return answerToAcquire(backend.OK) })

// Refusal returns the answer of a node that votes, and on which the lock is held.
var Refusal = sync.OnceValue(func() trust.Answer { return answerToAcquire(backend.Held) })

func answerToAcquire(code backend.Code) trust.Answer {
	members := trust.NewMembership(seal.NewSettings([]string{"node"}, seal.Test, DefaultPrefix, time.Second))
	n := trust.NewState(members, trust.Config{})
	var now clock.Moment

	verdict := n.JudgeBatch(trust.Batch{Check: &backend.Reply{Code: backend.OK, Master: true, Replid: "id"}}, now)
	a := n.Answer(&verdict, trust.Request{Op: backend.Acquire}, &backend.Reply{Code: code}, nil, now)
	a.Reply = nil // it has nothing but the code
	return a
}
