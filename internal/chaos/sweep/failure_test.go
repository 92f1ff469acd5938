package sweep

import (
	"slices"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/chaos/faultproxy"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// fails sends a command through a failure that loses requests, and reports whether it was lost.
func fails(t *testing.T, f *Failure, server int, command string) bool {
	t.Helper()
	_, loss := f.Gate(server).Fail(t.Context(), encode(command))
	return loss == faultproxy.RequestLost
}

func TestFailure_StrikesAtItsPlaceAndAtEachRepeatUntilItEnds(t *testing.T) {
	strikes := 0
	failure := NewFailure(lastPlace(InFailure, "get job, set job t, get job", 0, 1), LosesRequest, func() { strikes++ })

	require.False(t, fails(t, failure, 0, "get job"), "the place is the second GET")
	require.False(t, failure.HasStruck())

	require.True(t, fails(t, failure, 0, "get job"))
	require.True(t, fails(t, failure, 0, "get job"), "a retry fails too")
	require.False(t, fails(t, failure, 0, "del job"), "a clean-up passes")
	require.False(t, fails(t, failure, 0, "get other"))
	require.False(t, fails(t, failure, 1, "get job"), "each server counts for itself")
	require.True(t, failure.HasStruck())
	require.Equal(t, 1, strikes)

	failure.End()
	require.False(t, fails(t, failure, 0, "get job"))
}

func TestFailure_KnowsAScriptByItsHashToo(t *testing.T) {
	byHash := "evalsha " + hashOf("a") + " 1 job"
	for _, recorded := range []string{byHash + "?, eval a 1 job", byHash + "?, script load a, " + byHash} {
		failure := NewFailure(lastPlace(InFailure, recorded, 0), LosesRequest, func() {})
		require.Equal(t, []string{"a"}, Find(recordingOf(recorded+", -", 0)).Scripts)

		// The server has the script, so the copy sends one request where it was recorded with two.
		require.True(t, fails(t, failure, 0, byHash), recorded)
		require.True(t, fails(t, failure, 0, "eval a 1 job"), recorded)
		require.False(t, fails(t, failure, 0, "evalsha "+hashOf("b")+" 1 job"), recorded)
	}
}

func TestFailure_FailsAPipelineInItsWay(t *testing.T) {
	pipeline := slices.Concat(encode("multi"), encode("set job t"), encode("exec"))
	for way, want := range map[Way]struct {
		forward []byte
		loss    faultproxy.Loss
	}{
		LosesRequest: {nil, faultproxy.RequestLost},
		LosesReply:   {pipeline, faultproxy.ReplyLost},
		GetsError:    {slices.Concat(encode("multi"), unqueuedRequest, encode("exec")), faultproxy.NoLoss},
	} {
		gate := NewFailure(lastPlace(InFailure, "multi+set job t+exec", 0), way, func() {}).Gate(0)

		forward, loss := gate.Fail(t.Context(), pipeline)

		require.Equal(t, want.forward, forward, way)
		require.Equal(t, want.loss, loss, way)
	}
}

func TestFailure_ForwardsNoPartOfARequestThatItReplaces(t *testing.T) {
	gate := NewFailure(lastPlace(InFailure, "set job t", 0), GetsError, func() {}).Gate(0)

	var arrived []byte
	for chunk := range slices.Chunk(encode("set job t"), 5) {
		forward, _ := gate.Fail(t.Context(), chunk)
		arrived = append(arrived, forward...)
	}

	require.Equal(t, busyRequest, arrived)
}

func TestFailure_AbortsATransactionAsABusyServerDoes(t *testing.T) {
	testmain.NeedRedis(t)
	proxy, err := faultproxy.New(redistest.Start(t, 1, redisproc.Options{})[0].Addr())
	require.NoError(t, err)
	defer proxy.Close()
	proxy.AddGate(NewFailure(lastPlace(InFailure, "pexpire job 1", 0), GetsError, func() {}).Gate(0))
	client := redis.NewClient(&redis.Options{Addr: proxy.Addr(), Protocol: 2, DisableIdentity: true})
	defer client.Close()

	transaction := client.TxPipeline()
	transaction.Set(t.Context(), "job", "token", 0)
	transaction.PExpire(t.Context(), "job", time.Minute)
	_, err = transaction.Exec(t.Context())

	require.ErrorContains(t, err, "EXECABORT")
	require.Zero(t, client.Exists(t.Context(), "job").Val(), "no command of the transaction has run")
	require.ErrorContains(t, client.PExpire(t.Context(), "job", time.Minute).Err(), "BUSY Redis is busy")
}
