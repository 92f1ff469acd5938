package chaos

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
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

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

// fleet is the client processes of a run.
type fleet struct {
	r   *run
	exe string
	dir string // of their histories, or of the work log

	mu      sync.Mutex
	now     []*process // by client
	all     []*process // the dead too
	closing bool
}

// process is one life of a client.
type process struct {
	name   string
	file   string
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	marks  []string // variables that only a copy of a program and its descendants have
	said   *saying
	wrote  *tail         // the end of its error output
	done   chan struct{} // closed when it has ended and was waited for
	ended  time.Duration // on the history's clock, once done
	err    error         // of Wait, once done
	asked  bool          // we killed it; under fleet.mu
	mayEnd bool          // a scenario has hit it, so it may give up; under fleet.mu
}

// clientName is how faults and histories call a client.
func clientName(i int) string { return fmt.Sprint("client", i+1) }

func newFleet(r *run) (*fleet, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "redlock-chaos-")
	if err != nil {
		return nil, err
	}
	return &fleet{r: r, exe: exe, dir: dir, now: make([]*process, r.c.Clients)}, nil
}

// saying is what a client prints: its grants so far, a number a line.
type saying struct {
	mu    sync.Mutex
	last  int
	heard chan struct{} // closed with the first line
	rest  []byte
}

func (s *saying) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rest = append(s.rest, p...)
	for {
		line, rest, ok := bytes.Cut(s.rest, []byte("\n"))
		if !ok {
			return len(p), nil
		}
		s.rest = rest
		n, err := strconv.Atoi(string(line))
		if err != nil {
			continue // a test binary has a last word of its own
		}
		s.last = n
		if s.heard != nil {
			close(s.heard)
			s.heard = nil
		}
	}
}

func (s *saying) grants() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// tail keeps the end of what is written to it.
type tail struct {
	mu   sync.Mutex
	text []byte
}

func (t *tail) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text = append(t.text, p...)
	t.text = t.text[max(0, len(t.text)-64<<10):]
	return len(p), nil
}

// all returns what was kept.
func (t *tail) all() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return string(t.text)
}

// end returns as much as a message has room for.
func (t *tail) end(secrets Secrets) string {
	text := secrets.Hide(t.all())
	return strings.TrimSpace(text[max(0, len(text)-2000):])
}

// withoutSecrets is our environment without what bears passwords. Clients get
// those with their order.
func withoutSecrets() []string {
	var env []string
	for _, line := range os.Environ() {
		switch name, _, _ := strings.Cut(line, "="); name {
		case "REDLOCK_NODES", "REDLOCK_PASSWORD", "REDLOCK_PASSWORD_FILE", "REDLOCK_SENTINEL_PASSWORD", "REDLOCK_SENTINEL_PASSWORD_FILE":
		default:
			env = append(env, line)
		}
	}
	return env
}

// order is what client i is told, in its life-th life.
func (f *fleet) order(i, life int) order {
	c := f.r.c
	o := order{
		Client: clientName(i), Nodes: f.r.field.doors[c.sideOf(i)], Settings: c.settings(f.r.field.prefix), Names: c.Names, Workers: c.Workers,
		Origin: f.r.clock.origin, Long: c.lingers(), Elections: c.Elections,
	}
	if life > 1 {
		o.Client += fmt.Sprintf("#%d", life)
	}
	o.File = filepath.Join(f.dir, o.Client+".jsonl")
	if c.logs() {
		o.File = f.r.witness.file.Name()
		o.Hold = c.hold()
	}
	return o
}

// builtIn prepares a process of this binary, which ends when its input does.
func (f *fleet) builtIn(p *process, o order) (input []byte, err error) {
	p.cmd = exec.Command(f.exe) //nolint:noctx // it ends when its input does, or by close
	p.cmd.Env = append(withoutSecrets(), childEnv+"=1")
	p.cmd.Stdout = p.said
	p.cmd.Stderr = p.wrote
	input, err = json.Marshal(o)
	return append(input, '\n'), err
}

// start starts client i.
func (f *fleet) start(i int) (*process, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	life := 1
	for _, p := range f.all {
		if name, _, _ := strings.Cut(p.name, "#"); name == clientName(i) {
			life++
		}
	}
	o := f.order(i, life)
	p := &process{name: o.Client, file: o.File, said: &saying{heard: make(chan struct{})}, wrote: new(tail), done: make(chan struct{})}
	prepare := f.builtIn
	if f.r.c.Program != nil {
		prepare = f.copyOfProgram
	}
	input, err := prepare(p, o)
	if err != nil {
		return nil, err
	}
	p.cmd.SysProcAttr = ofItsOwn()
	p.stdin, err = p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if f.r.witness != nil {
		f.r.witness.expect(p.name)
	}
	started := make(chan error)
	go func() {
		defer close(p.done)
		// The kernel sends the death signal when the *thread* that forked
		// ends, so this one is kept for as long as the child lives.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := p.cmd.Start()
		started <- err
		if err != nil {
			return
		}
		err = p.cmd.Wait()
		p.killTree()
		p.ended = f.r.clock.now()
		f.mourn(p, err)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("chaos: %s cannot be started: %w", p.name, err)
	}
	f.now[i] = p
	f.all = append(f.all, p)
	if len(input) > 0 {
		_, err = p.stdin.Write(input)
	}
	return p, err
}

// mourn notes how a client ended. One that ends by itself ends the run.
func (f *fleet) mourn(p *process, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	hasStoppedOnRequest := err == nil && f.closing
	if p.asked || hasStoppedOnRequest {
		return
	}
	p.err = f.programError(p, fmt.Sprintf("%s ended (%v); it must lock again and again until it is killed", p.name, p.cmd.ProcessState))
	if !p.mayEnd {
		f.r.abort(p.err)
	}
}

// excuse lets client i end by itself, as a holder may that has lost its lock.
func (f *fleet) excuse(i int) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.now[i].mayEnd = true
	return f.now[i]
}

// hasEnded reports whether the process is gone.
func (p *process) hasEnded() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// killTree kills the process with all that it has started, also in other process groups, as timeout(1) makes them.
func (p *process) killTree() {
	_ = signalGroup(p.cmd.Process.Pid, syscall.SIGKILL)
	killHeirs(p.marks)
}

// signal sends a signal to the process's group, unless it has ended.
func (p *process) signal(sig syscall.Signal) error {
	if p.hasEnded() {
		return os.ErrProcessDone
	}
	return signalGroup(p.cmd.Process.Pid, sig)
}

// startAll starts the clients. It waits for each that records a history, until it is at work.
func (f *fleet) startAll(ctx context.Context) error {
	for i := range f.now {
		p, err := f.start(i)
		if err != nil {
			return err
		}
		p.said.mu.Lock()
		heard := p.said.heard
		p.said.mu.Unlock()
		if heard == nil || f.r.c.logs() {
			continue
		}
		limit := time.NewTimer(20 * time.Second)
		select {
		case <-heard:
		case <-p.done:
			err = p.err
		case <-ctx.Done():
			err = ctx.Err()
		case <-limit.C:
			err = fmt.Errorf("chaos: %s did not start within 20 s", p.name)
		}
		limit.Stop()
		if err != nil {
			return err
		}
	}
	return nil
}

// grants are those of all clients so far.
func (f *fleet) grants() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := 0
	for _, p := range f.all {
		n += p.said.grants()
	}
	return n
}

// current is the life that client i has now.
func (f *fleet) current(i int) *process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.now[i]
}

// pause stops a client as a virtual machine stops its guest, resume lets it go
// on.
func (f *fleet) pause(i int) error { return f.current(i).signal(sigStop) }

func (f *fleet) resume(i int) { _ = f.current(i).signal(sigCont) }

// replace kills a client and starts another in its place.
func (f *fleet) replace(i int) error {
	f.kill(f.current(i))
	_, err := f.start(i)
	return err
}

func (f *fleet) kill(p *process) {
	f.mu.Lock()
	p.asked = true
	f.mu.Unlock()
	if !p.hasEnded() {
		p.killTree()
	}
	<-p.done
	_ = p.stdin.Close()
}

// stopAll tells the clients to end, waits, and gives what they saw.
func (f *fleet) stopAll() (judge.History, error) {
	f.mu.Lock()
	f.closing = true
	f.mu.Unlock()
	for _, p := range f.now {
		_ = p.stdin.Close()
	}
	limit := time.NewTimer(20 * time.Second)
	defer limit.Stop()
	for _, p := range f.now {
		select {
		case <-p.done:
			if p.err != nil {
				return nil, p.err
			}
		case <-limit.C:
			return nil, fmt.Errorf("chaos: %s did not exit within 20 s", p.name)
		}
	}
	var all []judge.History
	for _, p := range f.all {
		text, err := os.ReadFile(p.file)
		if err != nil {
			if p.asked && errors.Is(err, os.ErrNotExist) {
				continue // killed before it had begun
			}
			return nil, err
		}
		h, err := readHistory(text, p.ended)
		if err != nil {
			return nil, fmt.Errorf("chaos: history of %s: %w", p.name, err)
		}
		all = append(all, h)
	}
	return judge.Merge(all...), nil
}

// killAll kills what still runs.
func (f *fleet) killAll() {
	for _, p := range f.lives() {
		f.kill(p)
	}
}

// lives are all processes that were started.
func (f *fleet) lives() []*process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.all)
}

// close kills what still runs, and removes the histories: what is worth keeping
// has been kept.
func (f *fleet) close() {
	f.killAll()
	_ = os.RemoveAll(f.dir)
}
