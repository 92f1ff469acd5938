//go:build linux

package fencesql

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

// server is a database server of this run's own, on a socket in a folder of its own. It is
// started by the first test that wants it, and all share it.
type server struct {
	program, user, driver string // what it is, and the user that Debian's package runs it as
	debian                string // the package
	start                 func(s *server, attr *syscall.SysProcAttr) (*exec.Cmd, error)
	dsn                   func(s *server) string

	once sync.Once
	err  error
	path string // of its program
	dir  string
	cmd  *exec.Cmd
}

// errMissing is a server that is not installed.
var errMissing = errors.New("no server")

// use starts the server, if it does not run, and gives its DSN. Without its program the
// test is skipped, or fails where CI=true.
func (s *server) use(t *testing.T) string {
	t.Helper()
	s.once.Do(func() { s.err = s.run() })
	if errors.Is(s.err, errMissing) {
		testmain.Need(t, s.err)
	}
	require.NoError(t, s.err)
	return s.dsn(s)
}

func (s *server) run() (err error) {
	if s.path, err = program(s.program); err != nil {
		return fmt.Errorf("%w: %s is missing: apt-get install %s", errMissing, s.program, s.debian)
	}
	if s.dir, err = os.MkdirTemp("", "fencesql"); err != nil { // short: a socket's path has 107 bytes
		return err
	}

	attr := &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if os.Getuid() == 0 { // database servers refuse to run as root
		if attr.Credential, err = owner(s.user, s.dir); err != nil {
			return err
		}
	}
	if s.cmd, err = s.start(s, attr); err != nil {
		return err
	}
	if err := s.cmd.Start(); err != nil {
		return err
	}

	db, err := sql.Open(s.driver, s.dsn(s))
	if err != nil {
		return err
	}
	defer db.Close()
	for until := time.Now().Add(time.Minute); ; {
		if err = db.Ping(); err == nil || time.Now().After(until) {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// stop ends the server, if it was started.
func (s *server) stop() {
	if s.cmd != nil && s.cmd.Process != nil {
		_ = s.cmd.Process.Kill() // nothing of it is wanted any more
		_ = s.cmd.Wait()
	}
	if s.dir != "" {
		_ = os.RemoveAll(s.dir)
	}
}

// program finds a program of a server; Debian keeps them out of a user's PATH.
func program(name string) (string, error) {
	for _, folder := range []string{"/usr/lib/postgresql/*/bin/", "/usr/sbin/"} {
		if found, _ := filepath.Glob(folder + name); len(found) > 0 {
			return found[len(found)-1], nil
		}
	}
	path, err := exec.LookPath(name)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// owner gives a folder to a user.
func owner(name, dir string) (*syscall.Credential, error) {
	u, err := user.Lookup(name)
	if err != nil {
		return nil, err
	}
	uid, err := strconv.ParseUint(u.Uid, 10, 32)
	if err != nil {
		return nil, err
	}
	gid, err := strconv.ParseUint(u.Gid, 10, 32)
	if err != nil {
		return nil, err
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}, os.Chown(dir, int(uid), int(gid))
}

func (s *server) command(attr *syscall.SysProcAttr, path string, args ...string) *exec.Cmd {
	cmd := exec.Command(path, args...)
	cmd.Dir, cmd.SysProcAttr = s.dir, attr
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C", "HOME=" + s.dir}
	return cmd
}

// postgres is a PostgreSQL. Its DSN is completed by more settings of the connection.
var postgres = &server{
	program: "initdb", user: "postgres", driver: "pgx", debian: "postgresql",
	dsn: func(s *server) string { return "host=" + s.dir + " user=postgres dbname=postgres sslmode=disable" },
	start: func(s *server, attr *syscall.SysProcAttr) (*exec.Cmd, error) {
		data := filepath.Join(s.dir, "data")
		out, err := s.command(attr, s.path, "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync").CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("initdb: %w: %s", err, out)
		}
		return s.command(attr, filepath.Join(filepath.Dir(s.path), "postgres"), "-D", data, "-k", s.dir,
			"-c", "listen_addresses=", "-c", "fsync=off", "-c", "max_connections=200", "-c", "log_min_messages=fatal"), nil
	},
}

// mariadb is a MariaDB, which speaks MySQL's protocol.
var mariadb = &server{
	program: "mariadbd", user: "mysql", driver: "mysql", debian: "mariadb-server",
	dsn: func(s *server) string { return "root@unix(" + filepath.Join(s.dir, "s") + ")/" },
	start: func(s *server, attr *syscall.SysProcAttr) (*exec.Cmd, error) {
		quick := []string{
			"--no-defaults", "--datadir=" + filepath.Join(s.dir, "data"),
			"--tmpdir=" + s.dir, // a server that starts deletes all temporary tables there, whoever made them
			"--innodb-log-file-size=8M", "--innodb-flush-method=nosync", "--innodb-flush-log-at-trx-commit=0",
		}
		install, err := exec.LookPath("mariadb-install-db")
		if err != nil {
			return nil, err
		}
		out, err := s.command(attr, install, append(quick, "--auth-root-authentication-method=normal", "--skip-test-db", "--skip-name-resolve")...).CombinedOutput()
		if err != nil {
			return nil, fmt.Errorf("mariadb-install-db: %w: %s", err, out)
		}
		return s.command(attr, s.path, append(quick, "--socket="+filepath.Join(s.dir, "s"), "--skip-networking", "--max-connections=200",
			"--innodb-buffer-pool-size=32M", "--performance-schema=off")...), nil
	},
}

// fresh counts the schemas and databases of this run.
var fresh atomic.Int32

// schema makes an empty one on a server, which stands for a new database.
func schema(t *testing.T, s *server) (dsn, name string) {
	t.Helper()
	dsn = s.use(t)
	name = fmt.Sprintf("t%d", fresh.Add(1))
	_, err := connect(t, s.driver, dsn).ExecContext(t.Context(), "CREATE SCHEMA "+name) // which MariaDB takes for a database
	require.NoError(t, err)
	return dsn, name
}

// connect opens a database, closed when the test ends.
func connect(t *testing.T, driver, dsn string) *sql.DB {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	require.NoError(t, err)
	db.SetMaxOpenConns(20)
	db.SetMaxIdleConns(20)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db
}
