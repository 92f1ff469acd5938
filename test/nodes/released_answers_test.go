package nodes_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/redistest"
	"github.com/redlock-go/redlock/internal/testing/releases"
	"github.com/redlock-go/redlock/internal/testing/testmain"
	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

// orderReply is what the client of a shop got.
type orderReply struct {
	status      int
	location    string // names the replica that did the work
	firstStatus string // of a receipt
	body        string
}

// placeOrder sends a request with a key, and sends it again for as long as the shop has no quorum.
func placeOrder(t *testing.T, url, key, body string) (reply orderReply) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(body))
		require.NoError(c, err)
		r.Close = true
		r.Header.Set(httplock.KeyHeader, key)
		if boundary, isUpload := strings.CutPrefix(body, "--"); isUpload {
			r.Header.Set("Content-Type", "multipart/form-data; boundary="+strings.Fields(boundary)[0])
		}
		r.SetBasicAuth("ann", "secret")
		response, err := http.DefaultClient.Do(r)
		require.NoError(c, err)
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		require.NoError(c, err)
		require.NotEqual(c, http.StatusServiceUnavailable, response.StatusCode)
		reply = orderReply{response.StatusCode, response.Header.Get("Location"), response.Header.Get(httplock.StatusHeader), string(text)}
	}, time.Minute, 10*time.Millisecond)
	return reply
}

// upload returns a multipart body with one field.
func upload(boundary string) string {
	return fmt.Sprintf("--%[1]s\r\nContent-Disposition: form-data; name=\"x\"\r\n\r\n1\r\n--%[1]s--\r\n", boundary)
}

// unwritable is a store that takes no answer.
type unwritable struct{ httplock.Answers }

func (unwritable) Put(context.Context, string, *httplock.Answer) error { return io.ErrShortWrite }

// Replicas of the previous release and of this commit share one store of answers, and neither repeats the other's work.
func TestTheReleasedStoreOfAnswers(t *testing.T) {
	testmain.Long(t)
	program := releases.Program(t, "testdata/client/shop")
	client := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	l, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))
	released := "http://" + startClient(t, program, "", []*redis.Client{client}).answer()
	start := func(answers httplock.Answers, namespace string) string {
		ann, options := func(*http.Request) string { return "ann" }, httplock.Options{MaxAnswerBytes: 2000, Namespace: namespace}
		server := httptest.NewServer(httplock.IdempotentWithOptions(l, answers, ann, options)(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "/present")
			w.WriteHeader(http.StatusCreated)
			_, _ = io.Copy(w, r.Body)
		})))
		t.Cleanup(server.Close)
		return server.URL
	}
	answers := redisanswers.NewWithLimits(client, time.Hour, httplock.Limits{Bytes: 2000})
	present := start(answers, "")
	medium, large := strings.Repeat("x", 1000), strings.Repeat("x", 3000)

	for first, urls := range map[string][2]string{"released": {released, present}, "present": {present, released}} {
		for _, url := range urls {
			require.Equal(t, orderReply{http.StatusCreated, "/" + first, "", medium}, placeOrder(t, url, first, medium))
		}
		require.Equal(t, http.StatusUnprocessableEntity, placeOrder(t, urls[1], first, "another").status)
	}

	require.Equal(t, large, placeOrder(t, present, "too large", large).body)
	placeOrder(t, present, "displaces", medium)
	for key, body := range map[string]string{"too large": large, "present": medium} {
		receipt := placeOrder(t, released, key, body)
		require.Equal(t, "410 /present 201", fmt.Sprint(receipt.status, " ", receipt.location, " ", receipt.firstStatus), key)

		receipt.body = "the request was carried out, but its answer is not stored\n" // which is not stored either
		require.Equal(t, receipt, placeOrder(t, present, key, body), key)
	}
	require.Equal(t, medium, placeOrder(t, present, "released", medium).body, "answers of a store without limits are not counted")

	require.Equal(t, http.StatusCreated, placeOrder(t, start(unwritable{answers}, ""), "unsaved", "").status)
	require.Equal(t, http.StatusConflict, placeOrder(t, released, "unsaved", "").status)

	require.Equal(t, placeOrder(t, released, "old upload", upload("a")), placeOrder(t, present, "old upload", upload("a")))
	uploaded := placeOrder(t, present, "new upload", upload("a"))
	require.Equal(t, uploaded, placeOrder(t, released, "new upload", upload("a")))
	require.Equal(t, uploaded, placeOrder(t, present, "new upload", upload("b")))
	require.Equal(t, uploaded, placeOrder(t, released, "new upload", upload("b")))

	require.Equal(t, "/present", placeOrder(t, start(answers, "staging"), "staged", "").location)
	require.Equal(t, "/released", placeOrder(t, released, "staged", "").location)
}

// The same program, built from both releases, runs a request once with each of its settings.
func TestTheReleasedStoreOfAnswers_WithEachSetting(t *testing.T) {
	testmain.Long(t)
	programs := []string{releases.Program(t, "testdata/client/shop"), buildPresent(t, "testdata/client/shop")}
	client := redistest.Admin(t, redistest.Start(t, 1, redisproc.Options{})[0])
	l, err := redlock.New([]redlock.Node{redlock.Client(client)}, redlock.WithNodeTimeout(2*time.Second))
	require.NoError(t, err)
	defer l.Close()
	require.NoError(t, l.InitForce(t.Context()))
	medium := strings.Repeat("x", 1000)

	for name, flags := range map[string][]string{
		"plain":              nil,
		"a namespace":        {"-namespace", "shop:production"},
		"limits":             {"-bytes", "2000"},
		"both":               {"-namespace", "eu/staging", "-bytes", "2000"},
		"a user's own store": {"-row", ".row"},
	} {
		t.Run(name, func(t *testing.T) {
			var urls []string
			for _, program := range programs {
				urls = append(urls, "http://"+startClientOf(t, program, "", "", []*redis.Client{client}, flags...).answer())
			}

			// A replica that ran the handler again would accept another body.
			for first, url := range urls {
				key, other := fmt.Sprint(name, first), urls[1-first]
				placed := placeOrder(t, url, key, medium)
				require.Equal(t, http.StatusCreated, placed.status)
				require.Equal(t, http.StatusUnprocessableEntity, placeOrder(t, other, key, "another").status)
				require.Equal(t, placed, placeOrder(t, other, key, medium))

				placeOrder(t, url, key+" displaces", medium)
				require.Equal(t, http.StatusUnprocessableEntity, placeOrder(t, other, key, "another").status)
				require.Equal(t, placeOrder(t, url, key, medium).status, placeOrder(t, other, key, medium).status)
			}
		})
	}
}
