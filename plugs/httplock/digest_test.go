package httplock_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/redlocktest"
)

func TestNamespacesShareNeitherAnswersNorLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers := httplock.NewMemory(time.Hour)
		var services sync.WaitGroup
		for _, namespace := range []string{"", "staging", "staging:", "{", "%7B", "\x00\n", strings.Repeat("x", 1000)} {
			h := httplock.IdempotentWithOptions(l, answers, alice, httplock.Options{Namespace: namespace})(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				time.Sleep(time.Second)
				fmt.Fprint(w, namespace)
			}))
			services.Go(func() {
				for _, replayed := range []string{"", "true"} {
					w := post(h, "/", "", httplock.KeyHeader, "k")
					assert.Equal(t, []string{namespace, replayed}, []string{w.Body.String(), w.Header().Get(httplock.ReplayedHeader)})
					time.Sleep(time.Second)
				}
			})
		}
		services.Wait()
	})
}

// upload is a multipart body with its Content-Type.
type upload struct{ kind, body string }

func form(boundary string, parts ...string) upload {
	line := "--" + boundary
	return upload{fmt.Sprintf("multipart/form-data; boundary=%q", boundary), line + "\r\n" + strings.Join(parts, "\r\n"+line+"\r\n") + "\r\n" + line + "--\r\n"}
}

func field(name, content string) string {
	return "Content-Disposition: form-data; name=" + name + "\r\n\r\n" + content
}

// nested returns a body of several levels, each with its own boundary.
func nested(boundary string, levels int, part string) (u upload) {
	for level := range levels {
		u = form(fmt.Sprint(boundary, level), part)
		part = "Content-Type: " + u.kind + "\r\n\r\n" + u.body
	}
	return u
}

func (u upload) postTo(h http.Handler, target string) int {
	return post(h, target, u.body, httplock.KeyHeader, "k", "Content-Type", u.kind).Code
}

func TestARetryMayDifferOnlyInItsMultipartBoundaries(t *testing.T) {
	book, pen, kind := field("item", "book"), field("item", "pen"), form("a").kind
	for name, c := range map[string]struct {
		first, retry upload
		want         int
	}{
		"a new boundary":            {form("a", book, pen), form("b c:d", book, pen), 201},
		"new nested boundaries":     {nested("a", 3, book), nested("b", 3, book), 201},
		"a boundary in the content": {form("a", field("x", "1--a")), form("b", field("x", "1--a")), 201},
		"headers in another order":  {form("a", "A: 1\r\nB: 2\r\n"+book), form("b", "B: 2\r\nA: 1\r\n"+book), 201},
		"the same malformed body":   {upload{kind, "book"}, upload{kind, "book"}, 201},
		"another malformed body":    {upload{kind, "book"}, upload{kind, "pen"}, 422},
		"no last boundary":          {form("a", book), upload{kind, "--a\r\n" + book}, 422},
		"an end within headers":     {form("a", book), upload{kind, "--a\r\n" + book + "\r\n--a\r\nA: 1\r\n"}, 422},
		"each boundary as content":  {form("a", field("x", "1--a")), form("b", field("x", "1--b")), 422},
		"other content":             {form("a", book, pen), form("b", pen, pen), 422},
		"other nested content":      {nested("a", 2, book), nested("b", 2, pen), 422},
		"another name":              {form("a", book), form("b", field("gift", "book")), 422},
		"another order":             {form("a", book, pen), form("b", pen, book), 422},
		"nested too deeply":         {nested("a", 4, book), nested("b", 4, book), 422},
		"not multipart":             {upload{"text/plain; boundary=a", form("a", book).body}, upload{"text/plain; boundary=b", form("b", book).body}, 422},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, _ := redlocktest.NewLocker(t, 1)
				answers := &flaky{Answers: httplock.NewMemory(time.Hour)}
				h := httplock.Idempotent(l, answers, alice)(counting(http.StatusCreated))

				// The same body for another path is never a retry.
				require.Equal(t, []int{201, c.want, 422}, []int{c.first.postTo(h, "/"), c.retry.postTo(h, "/"), c.retry.postTo(h, "/other")})
				require.EqualValues(t, 1, answers.attempts.Load(), "only the first request is carried out and stored")
			})
		})
	}
}

// A form that is sent again with another boundary counts as the same request, also if only a receipt was stored: it gets
// 410.
func TestARebuiltUploadGetsItsReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		h := httplock.IdempotentWithOptions(l, httplock.NewMemory(time.Hour), alice, httplock.Options{MaxAnswerBytes: 1})(counting(http.StatusCreated))
		require.Equal(t, []int{201, 410}, []int{form("a", field("x", "1")).postTo(h, "/"), form("b", field("x", "1")).postTo(h, "/")})
	})
}

// The name of the lock and the stored digests are fixed, since other releases share them. Data of 0.3 has only the digest
// of the raw body.
func TestAnUploadKeepsItsLockAndItsDigests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, _ := redlocktest.NewLocker(t, 1)
		answers, first, rebuilt := httplock.NewMemory(time.Hour), form("a", field("x", "1")), form("b", field("x", "1"))
		h := httplock.Idempotent(l, answers, alice)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		key := fmt.Sprintf("idempotency:%x", sha256.Sum256([]byte("5:alice1:k")))
		raw := fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "4:POST1:/%d:%s", len(first.body), first.body)))

		lease, err := l.Acquire(t.Context(), key+":lock")
		require.NoError(t, err)
		require.Equal(t, http.StatusConflict, first.postTo(h, "/"))
		require.NoError(t, lease.Release(t.Context()))

		first.postTo(h, "/")
		stored, err := answers.Get(t.Context(), key)
		require.NoError(t, err)
		text, err := json.Marshal(stored)
		require.NoError(t, err)
		require.JSONEq(t, `{"request": "`+raw+`", "status": 200, "header": {"Idempotent-Scope": ["f31f5b6b0435d86a"]}, "body": null,
			"multipart": "738fb0a85b30cfc00b4785c8f24d4347cc5022b4b76e519527a3987f28e0f098"}`, string(text))

		require.NoError(t, answers.Put(t.Context(), key, &httplock.Answer{Request: raw, Status: http.StatusAccepted}))
		require.Equal(t, http.StatusAccepted, first.postTo(h, "/"))
		refusal := post(h, "/", rebuilt.body, httplock.KeyHeader, "k", "Content-Type", rebuilt.kind)
		require.Equal(t, http.StatusUnprocessableEntity, refusal.Code)
		require.Contains(t, refusal.Body.String(), "was executed")
	})
}
