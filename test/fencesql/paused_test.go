//go:build linux

package fencesql

import (
	"bufio"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock"
	"github.com/redlock-go/redlock/fence"
	"github.com/redlock-go/redlock/fence/fenceredis"
	"github.com/redlock-go/redlock/internal/chaos/redisproc"
	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// holderEnv makes this binary a process that takes the lock, says its number, and
// writes when it is told to: without a look at its lease, as code does that was
// paused between its last look and the write.
const holderEnv = "FENCESQL_HOLDER"

// resources are those that the processes of the test share.
type resources struct {
	Nodes    []string `json:"nodes"` // of the lock
	File     string   `json:"file"`
	Redis    string   `json:"redis"`
	SQLite   string   `json:"sqlite"`
	Postgres string   `json:"postgres"`
	MariaDB  string   `json:"mariadb"`
	HTTP     string   `json:"http"` // a Gate behind Middleware
}

const job = "job"

// locker is a client of the lock.
func (r *resources) locker() (*redlock.Locker, error) {
	nodes, err := redlock.ParseNodes(r.Nodes...)
	if err != nil {
		return nil, err
	}
	return redlock.New(nodes, redlock.WithMaxTTL(3*time.Second), redlock.WithTTL(3*time.Second), redlock.WithFencing(), redlock.WithNodeTimeout(time.Second))
}

// write writes to each of the resources, and says what came of it.
func (r *resources) write(ctx context.Context, n uint64, value string) map[string]error {
	return map[string]error{
		"file":       fence.WriteFile(r.File, n, []byte(value), 0o600),
		"redis":      r.toRedis(ctx, n, value),
		"sqlite":     r.toSQL(ctx, "sqlite", r.SQLite, fence.Question, n, value),
		"postgresql": r.toSQL(ctx, "pgx", r.Postgres, fence.Dollar, n, value),
		"mariadb":    r.toSQL(ctx, "mysql", r.MariaDB, fence.Question, n, value),
		"http":       r.toHTTP(ctx, n, value),
	}
}

func (r *resources) toRedis(ctx context.Context, n uint64, value string) error {
	c := redis.NewClient(&redis.Options{Addr: r.Redis})
	_, err := fenceredis.Do(ctx, c, job, n, "SET", job, value)
	return errors.Join(err, c.Close())
}

func (r *resources) toSQL(ctx context.Context, driver, dsn string, p fence.Placeholders, n uint64, value string) error {
	db, err := sql.Open(driver, dsn)
	if err != nil {
		return err
	}
	gate, err := fence.NewSQL(db, "fences", p)
	if err == nil {
		err = gate.Do(ctx, job, n, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO written (value) VALUES ('"+value+"')")
			return err
		})
	}
	return errors.Join(err, db.Close())
}

func (r *resources) toHTTP(ctx context.Context, n uint64, value string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, r.HTTP, strings.NewReader(value))
	if err != nil {
		return err
	}
	fence.SetHeader(req.Header, n)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	return fence.Response(resp, job, n)
}

// holderMain is the process that will be paused.
func holderMain(in io.Reader, out io.Writer) error {
	lines := bufio.NewScanner(in)
	if !lines.Scan() {
		return errors.New("no resources")
	}
	var r resources
	if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
		return err
	}

	l, err := r.locker()
	if err != nil {
		return err
	}
	defer l.Close()
	ctx := context.Background()
	lease, err := l.Acquire(ctx, job)
	if err != nil {
		return err
	}
	n := uint64(lease.Fence())

	// The holder writes with the same fencing token once now, and again for each line of its input.
	answer := func() error {
		texts := make(map[string]string)
		for name, err := range r.write(ctx, n, "first") {
			switch {
			case err == nil:
				texts[name] = "written"
			case errors.Is(err, fence.ErrStale):
				texts[name] = "stale"
			default:
				texts[name] = err.Error()
			}
		}
		return json.NewEncoder(out).Encode(texts)
	}

	if err := answer(); err != nil {
		return err
	}
	for lines.Scan() {
		if err := answer(); err != nil {
			return err
		}
	}
	return lines.Err()
}

// TestAPausedHolderWritesNothing: a holder is stopped, its lease ends, another one
// takes the lock and writes. The first wakes up and writes, late, to every kind of
// resource that package fence has.
func TestAPausedHolderWritesNothing(t *testing.T) {
	r, put := share(t)
	child := exec.Command(os.Args[0])
	child.Env = append(os.Environ(), holderEnv+"=1")
	child.Stderr = os.Stderr
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	in, err := child.StdinPipe()
	require.NoError(t, err)
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	t.Cleanup(func() {
		_ = in.Close()
		_ = child.Process.Signal(syscall.SIGCONT)
		require.NoError(t, child.Wait())
	})
	answers := json.NewDecoder(out)
	require.NoError(t, json.NewEncoder(in).Encode(r))
	first := make(map[string]string)
	require.NoError(t, answers.Decode(&first))
	for name, text := range first {
		require.Equal(t, "written", text, name)
	}
	require.NoError(t, child.Process.Signal(syscall.SIGSTOP))

	l, err := r.locker()
	require.NoError(t, err)
	defer func() { require.NoError(t, l.Close()) }()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	lease, err := l.Acquire(ctx, job)
	require.NoError(t, err, "the lease of a stopped process ends")
	for name, err := range r.write(ctx, uint64(lease.Fence()), "second") {
		require.NoError(t, err, name)
	}

	require.NoError(t, child.Process.Signal(syscall.SIGCONT))
	_, err = fmt.Fprintln(in, "write")
	require.NoError(t, err)
	late := make(map[string]string)
	require.NoError(t, answers.Decode(&late))
	require.Len(t, late, 6)
	for name, text := range late {
		require.Equal(t, "stale", text, name)
	}
	require.Equal(t, "second", *put, "what the HTTP server has")
	data, err := os.ReadFile(r.File)
	require.NoError(t, err)
	require.Equal(t, "second", string(data))
	require.NoError(t, lease.Release(ctx))
}

// share makes the nodes of the lock, and the resources.
func share(t *testing.T) (r *resources, put *string) {
	t.Helper()
	testmain.NeedRedis(t)

	servers, err := redisproc.StartN(context.Background(), 4, redisproc.Options{})
	require.NoError(t, err)
	for _, s := range servers {
		t.Cleanup(func() { _ = s.Close() })
	}

	r = &resources{
		File: filepath.Join(t.TempDir(), "file"), Redis: servers[3].Addr(),
		SQLite: sqlite(t), Postgres: onPostgres("read committed").dsn(t), MariaDB: onMariaDB("repeatable read").dsn(t),
	}
	for _, s := range servers[:3] {
		r.Nodes = append(r.Nodes, s.Addr())
	}

	for driver, dsn := range map[string]string{"sqlite": r.SQLite, "pgx": r.Postgres, "mysql": r.MariaDB} {
		db := connect(t, driver, dsn)
		_, err := db.ExecContext(t.Context(), "CREATE TABLE written (value TEXT NOT NULL)")
		require.NoError(t, err)
		gate, err := fence.NewSQL(db, "fences", fence.Question)
		require.NoError(t, err)
		require.NoError(t, gate.Create(t.Context()))
	}

	put = new(string)
	var gate fence.Gate
	server := httptest.NewServer(fence.Middleware(&gate, func(*http.Request) string { return job })(
		http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) {
			body, _ := io.ReadAll(req.Body)
			*put = string(body)
		})))
	t.Cleanup(server.Close)
	r.HTTP = server.URL

	l, err := r.locker()
	require.NoError(t, err)
	require.NoError(t, l.InitForce(t.Context()))
	require.NoError(t, l.Close())
	return r, put
}

// asHolder is this process as the holder, if it is one.
func asHolder() bool {
	if os.Getenv(holderEnv) == "" {
		return false
	}
	if err := holderMain(os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	return true
}
