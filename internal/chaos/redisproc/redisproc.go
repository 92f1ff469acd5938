package redisproc

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"
)

// Options say how a server is started. The zero Options are one without
// persistence on a free port.
type Options struct {
	AppendOnly bool     // appendonly yes, appendfsync always
	Args       []string // more arguments of redis-server
	Clock      *Clock   // its wall clock; nil is the machine's
	Sentinel   string   // what a sentinel watches, as lines of its file; then the rest does not count
}

// Server is one redis-server. Its methods are safe for concurrent use.
type Server struct {
	path  string
	opt   Options
	dir   string
	port  int
	known string // the address by which its group knows it, if that is not Addr

	restartMu sync.Mutex // one Restart or Close at a time

	mu   sync.Mutex
	proc *process
}

// process is one run of a server.
type process struct {
	cmd  *exec.Cmd
	done chan struct{} // closed when it has been waited for
}

// portTaken is in the log of a server that could not bind its port.
const portTaken = "Address already in use"

// Find is the path of redis-server, or an error that says how to get it.
func Find() (string, error) {
	path, err := exec.LookPath("redis-server")
	if err != nil {
		return "", fmt.Errorf("redis-server is not installed (apt-get install redis-server): %w", err)
	}
	return path, nil
}

// Start starts a server and waits until it answers.
func Start(ctx context.Context, opt Options) (*Server, error) {
	path, err := Find()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "redlock-redis-")
	if err != nil {
		return nil, err
	}
	s := &Server{path: path, opt: opt, dir: dir}

	// A port that is free now may be taken when the server binds it.
	for range 5 {
		s.port, err = freePort()
		if err != nil {
			break
		}
		err = s.start(ctx)
		if err == nil {
			return s, nil
		}

		if !strings.Contains(err.Error(), portTaken) {
			break
		}
		_ = os.Remove(filepath.Join(dir, sentinelFile)) // the file names the port that was taken
	}

	return nil, errors.Join(err, s.Close())
}

// StartN starts n servers with the same options.
func StartN(ctx context.Context, n int, opt Options) ([]*Server, error) {
	var all []*Server
	for range n {
		s, err := Start(ctx, opt)
		if err != nil {
			for _, s := range all {
				err = errors.Join(err, s.Close())
			}
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

func freePort() (int, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return 0, err
	}
	defer l.Close()
	return l.Addr().(*net.TCPAddr).Port, nil
}

// Addr is the server's address, which it keeps over restarts.
func (s *Server) Addr() string { return "127.0.0.1:" + strconv.Itoa(s.port) }

// PID is the process id, 0 while the server is down.
func (s *Server) PID() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil {
		return 0
	}

	select {
	case <-s.proc.done: // it ended by itself
		return 0
	default:
		return s.proc.cmd.Process.Pid
	}
}

// logPath is the file that gets the server's output. The server logs to its standard output, since with wrong arguments
// it would exit before it has opened a logfile.
func (s *Server) logPath() string { return filepath.Join(s.dir, "redis.log") }

// start runs the process, with more arguments for this once, and waits for PONG.
func (s *Server) start(ctx context.Context, more ...string) error {
	log, err := os.OpenFile(s.logPath(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()

	args := []string{"--port", strconv.Itoa(s.port), "--bind", "127.0.0.1", "--dir", s.dir, "--save", ""}
	if !isBeforeRedis7(ctx, s.path) {
		args = append(args, "--enable-debug-command", "yes")
	}
	args = append(args, "--appendonly", "no")
	if s.opt.AppendOnly {
		args = append(args[:len(args)-1], "yes", "--appendfsync", "always") // replaces the "no"
	}
	if slices.Contains(s.opt.Args, "--cluster-enabled") {
		args = append(args, OpenBusArgs(ctx, s.path)...)
	}
	args = append(append(args, s.opt.Args...), more...)
	if s.opt.Sentinel != "" {
		args, err = s.sentinelArgs()
		if err != nil {
			return err
		}
	}

	cmd := exec.Command(s.path, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = dieWithParent()
	if s.opt.Clock != nil {
		cmd.Env = s.opt.Clock.environ()
	}

	p := &process{cmd: cmd, done: make(chan struct{})}
	started := make(chan error)
	go func() {
		// The kernel sends the signal of dieWithParent when the thread that forked ends, so this goroutine keeps its
		// thread for as long as the child lives.
		runtime.LockOSThread()
		// The thread is unlocked so that it does not end with the goroutine. It may have forked another child earlier,
		// which would die with it.
		defer runtime.UnlockOSThread()

		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait()
		}
		close(p.done)
	}()
	if err := <-started; err != nil {
		return err
	}

	s.mu.Lock()
	s.proc = p
	s.mu.Unlock()
	if err := s.awaitReady(ctx, p); err != nil {
		s.Kill()
		return fmt.Errorf("%w%s", err, s.lastLog())
	}
	return nil
}

// CheckFailovers returns an error if redis-server is too old for a [Group] or a [Cluster], which need SENTINEL DEBUG and
// cluster-port.
func CheckFailovers(ctx context.Context) error {
	path, err := Find()
	if err == nil && isBeforeRedis7(ctx, path) {
		return fmt.Errorf("self-hosted servers that fail over need Redis 7 or newer, and %s is older; put a newer one first in PATH, or test on plain servers", path)
	}
	return err
}

// isBeforeRedis7 reports whether the binary is Redis 5 or 6. Those always allow DEBUG, and refuse to start with the
// option that enables it.
func isBeforeRedis7(ctx context.Context, path string) bool {
	if known, ok := oldByPath.Load(path); ok {
		return known.(bool)
	}

	version, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return false
	}
	isOld := strings.Contains(string(version), " v=5.") || strings.Contains(string(version), " v=6.")
	oldByPath.Store(path, isOld)
	return isOld
}

// oldByPath caches the results of isBeforeRedis7, which saves a process at each start of a server.
var oldByPath sync.Map

// sentinelArgs returns the arguments of a sentinel. It writes the configuration file only if there is none, since a
// sentinel keeps its state there across restarts.
func (s *Server) sentinelArgs() ([]string, error) {
	file := filepath.Join(s.dir, sentinelFile)
	if _, err := os.Stat(file); err != nil {
		text := fmt.Sprintf("port %d\nbind 127.0.0.1\ndir %s\n%s", s.port, s.dir, s.opt.Sentinel)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	return []string{file, "--sentinel"}, nil
}

const sentinelFile = "sentinel.conf"

// awaitReady waits until the server answers.
func (s *Server) awaitReady(ctx context.Context, p *process) error {
	// After PoolSize failed dials, go-redis leaves a goroutine behind that keeps dialling. So the pool is large, but
	// not huge, since its size costs time in NewClient.
	c := redis.NewClient(&redis.Options{
		Addr: s.Addr(), DisableIdentity: true, MaxRetries: -1, DialerRetries: 1, PoolSize: 100, MaxActiveConns: 1,
		DialTimeout: time.Second, ReadTimeout: time.Second, Protocol: 2,
	})
	defer c.Close()

	poll := time.NewTicker(2 * time.Millisecond)
	defer poll.Stop()
	limit := time.NewTimer(10 * time.Second)
	defer limit.Stop()

	for {
		// go-redis logs every failed dial, so it is used only once a plain dial succeeds.
		if nc, err := net.DialTimeout("tcp", s.Addr(), time.Second); err == nil {
			_ = nc.Close()
			if c.Ping(ctx).Err() == nil && isProcess(c.Info(ctx, "server").Val(), p.cmd.Process.Pid) {
				return nil
			}
		}

		select {
		case <-poll.C:
		case <-p.done:
			return errors.New("redis-server ended at once")
		case <-limit.C:
			return errors.New("redis-server did not answer within 10 s")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// isProcess reports whether a reply to INFO server comes from the process pid. Another server may have taken the port
// first, and answer in its place.
func isProcess(info string, pid int) bool {
	return strings.Contains(info, "\r\nprocess_id:"+strconv.Itoa(pid)+"\r\n")
}

// lastLog is the end of the server's log, for an error.
func (s *Server) lastLog() string {
	const most = 600
	text, err := os.ReadFile(s.logPath())
	if err != nil || len(text) == 0 {
		return ""
	}

	end := string(text)
	if len(end) > most {
		_, end, _ = strings.Cut(end[len(end)-most:], "\n") // whole lines
	}
	return "; its log ends:\n" + strings.TrimSpace(end)
}

// signal sends a signal to the server if it runs.
func (s *Server) signal(sig syscall.Signal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc != nil {
		_ = s.proc.cmd.Process.Signal(sig)
	}
}

// Stop stops the server with SIGSTOP: it hangs until Cont. A signal takes effect some time after it is sent,
// so Stop waits for that, for a second at most.
func (s *Server) Stop() {
	s.signal(sigStop)
	for end := time.Now().Add(time.Second); s.isAwake() && time.Now().Before(end); {
		<-time.After(100 * time.Microsecond)
	}
}

// isAwake reports whether /proc shows that the server's main thread runs or sleeps.
func (s *Server) isAwake() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.proc == nil {
		return false
	}

	// Without /proc the text is empty, so Stop does not wait.
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", s.proc.cmd.Process.Pid))
	return strings.Contains(string(stat), ") R ") || strings.Contains(string(stat), ") S ") || strings.Contains(string(stat), ") D ")
}

// Cont lets a stopped server go on.
func (s *Server) Cont() { s.signal(sigCont) }

// Kill ends the server with SIGKILL and waits until it is gone.
func (s *Server) Kill() {
	s.mu.Lock()
	p := s.proc
	s.proc = nil
	s.mu.Unlock()
	if p == nil {
		return
	}

	_ = p.cmd.Process.Kill()
	<-p.done
}

// Restart kills the server, if it runs, and starts it on the same port: with
// what it persisted, or empty.
func (s *Server) Restart(ctx context.Context, empty bool) error {
	s.restartMu.Lock()
	defer s.restartMu.Unlock()
	s.Kill()

	// Even without persistence there may be a dump.rdb, from a SAVE or from a time as a replica.
	if empty {
		for _, name := range []string{"appendonlydir", "dump.rdb", sentinelFile} {
			if err := os.RemoveAll(filepath.Join(s.dir, name)); err != nil {
				return err
			}
		}
	}

	return s.start(ctx)
}

// Close kills the server and removes its folder.
func (s *Server) Close() error {
	s.restartMu.Lock()
	defer s.restartMu.Unlock()
	s.Kill()
	return os.RemoveAll(s.dir)
}
