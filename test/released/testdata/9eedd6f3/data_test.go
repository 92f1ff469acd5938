package frozen

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/redisanswers"
)

func upload(namespace, boundary string) *httptest.ResponseRecorder {
	store, options := redisanswers.New(client(), time.Hour), httplock.Options{Namespace: namespace}
	service := httplock.IdempotentWithOptions(connect(), store, basicUser, options)(orders(boundary))
	body := fmt.Sprintf("--%[1]s\r\nContent-Disposition: form-data; name=\"x\"\r\n\r\n1\r\n--%[1]s--\r\n", boundary)
	return post(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Set("Content-Type", "multipart/form-data; boundary="+boundary)
		service.ServeHTTP(w, r)
	}), "ann", "key", body)
}

func TestStoreUploads(t *testing.T) { require.Equal(t, 201, upload("eu/staging", "first").Code) }

func TestOpenUploads(t *testing.T) {
	requireReplay(t, upload("eu/staging", "second"), "first 1")
	require.Equal(t, "third 1", upload("", "third").Body.String())
}
