package nodes_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// A program passes WithBucket on a Cluster. The released version keeps its locks and records only in that bucket.
func TestBucketsBesideReleases(t *testing.T) {
	testmain.Long(t)
	testmain.NeedRedis(t)
	t.Parallel()
	programs := map[string]string{"released": releases.Program(t, "testdata/client"), "present": buildPresent(t, "testdata/client")}
	address, _ := kindsOfNodes["Cluster"](t)
	startClientOf(t, programs["released"], "-", "", nil, address).gets("ok", "init")

	for first, second := range map[string]string{"released": "present", "present": "released"} {
		play := func(name string, play func(t *testing.T, holder, other *clientProcess)) {
			t.Run(first+" "+name, func(t *testing.T) {
				name := first + "-" + name
				play(t, startClientOf(t, programs[first], name, "", nil, address), startClientOf(t, programs[second], name, "", nil, address))
			})
		}

		play("lock", func(t *testing.T, holder, other *clientProcess) {
			holder.acquire("bucket", "fencing", "multi-lock")
			for _, kind := range []string{"fair", "reader", "multi-lock"} {
				other.gets("held", "acquire", "bucket", kind)
			}

			other.send("acquire", "bucket", "fencing", "wait")
			holder.gets("ok", "release")
			require.Equal(t, "ok", other.answer())
			require.Greater(t, other.fence(), holder.fence())
		})

		play("semaphore", func(t *testing.T, holder, other *clientProcess) {
			holder.acquire("bucket", "semaphore")
			other.acquire("bucket", "semaphore")
			other.gets("held", "acquire", "bucket", "semaphore")
			holder.gets("held", "acquire", "bucket", "semaphore")
		})

		play("job", func(_ *testing.T, holder, other *clientProcess) {
			holder.acquire("bucket", "period")
			holder.gets("ok", "release")
			other.gets("done", "acquire", "bucket", "period")
		})

		play("ticket", func(_ *testing.T, holder, other *clientProcess) {
			holder.acquire("bucket")
			ticket := holder.gets("ok", "ticket")
			other.gets("held", "acquire", "bucket")

			other.gets("ok", "redeem", ticket)
			holder.gets("held", "acquire", "bucket")
			holder.gets("over", "redeem", ticket)
			other.gets("ok", "release")
			holder.acquire("bucket")
		})

		play("request", func(t *testing.T, holder, other *clientProcess) {
			holder.acquire("bucket")
			other.send("acquire", "bucket", "asking", "wait")
			holder.gets("ok", "release-when-asked")
			require.Equal(t, "ok", other.answer())
		})
	}
}
