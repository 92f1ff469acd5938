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
	"sync/atomic"
	"syscall"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/builtin"
	"github.com/redlock-go/redlock/internal/chaos/judge"
	"github.com/redlock-go/redlock/internal/chaos/testbed"
)

// This file starts, pauses and kills the client processes of a run, and collects their output and their histories.

// clientSet is the client processes of a run.
type clientSet struct {
	r   *run
	exe string
	dir string // of their histories, or of the work log

	mu      sync.Mutex
	latest  []*process // the newest process of each client
	all     []*process // also those that have ended
	closing bool
}

// process is one process of a client. Later ones of the same client are named client1#2, client1#3 and so on.
type process struct {
	name     string
	client   int // its index
	file     string
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	ownEnv   []string // variables that only a copy of a program and its descendants have
	counter  *grantCounter
	output   *testbed.Tail // the end of its error output
	done     chan struct{} // closed when it has ended and was waited for
	ended    time.Duration // on the history's clock, once done
	err      error         // of Wait, once done
	isKilled bool          // the test has killed it; under clientSet.mu
	mayEnd   bool          // a scenario's fault has affected it, so it may give up; under clientSet.mu
	isPaused atomic.Bool
}

// clientName is how faults and histories call a client.
func clientName(i int) string { return fmt.Sprint("client", i+1) }

// indexOfClient returns the index of the client that a copy belongs to. The work log accepts no other names than those of copies.
func indexOfClient(copyName string) int {
	name, _, _ := strings.Cut(copyName, "#")
	number, _ := strconv.Atoi(strings.TrimPrefix(name, "client"))
	return max(0, number-1)
}

func newClientSet(r *run) (*clientSet, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "redlock-chaos-")
	if err != nil {
		return nil, err
	}
	return &clientSet{r: r, exe: exe, dir: dir, latest: make([]*process, r.c.Clients)}, nil
}

// grantCounter reads what a built-in client prints: its number of grants so far, one on each line.
type grantCounter struct {
	mu    sync.Mutex
	last  int
	ready chan struct{} // closed with the first line
	rest  []byte
}

func (g *grantCounter) Write(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.rest = append(g.rest, p...)
	for {
		line, rest, ok := bytes.Cut(g.rest, []byte("\n"))
		if !ok {
			return len(p), nil
		}
		g.rest = rest

		n, err := strconv.Atoi(string(line))
		if err != nil {
			continue // a test binary also prints lines of its own
		}
		g.last = n
		if g.ready != nil {
			close(g.ready)
			g.ready = nil
		}
	}
}

func (g *grantCounter) grants() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last
}

// spec returns the instructions for a process of client i. generation counts that client's processes, from 1.
func (cs *clientSet) spec(i, generation int) builtin.Spec {
	c := cs.r.c
	o := builtin.Spec{
		Client: clientName(i), Nodes: cs.r.testbed.Routes[c.sideOf(i)], Settings: c.settings(cs.r.testbed.Prefix), Names: c.Names, Workers: c.Workers,
		Origin: cs.r.clock.Origin(), Long: c.holdsWithoutRenewal(), Elections: c.Elections,
	}

	if generation > 1 {
		o.Client += fmt.Sprintf("#%d", generation)
	}
	o.File = filepath.Join(cs.dir, o.Client+".jsonl")
	if c.usesWorkLog() {
		o.File = cs.r.workLog.file.Name()
		o.Hold = c.holdOf(i)
	}
	return o
}

// builtIn prepares a process of this binary, which ends when its input does.
func (cs *clientSet) builtIn(p *process, o builtin.Spec) (input []byte, err error) {
	p.cmd = exec.Command(cs.exe) //nolint:noctx // it ends when its input does, or by close
	p.cmd.Env = append(testbed.WithoutSecrets(), builtin.Env+"=1")
	p.cmd.Stdout = p.counter
	p.cmd.Stderr = p.output
	input, err = json.Marshal(o)
	return append(input, '\n'), err
}

// start starts a new process as client i.
func (cs *clientSet) start(i int) (*process, error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()

	generation := 1
	for _, p := range cs.all {
		if p.client == i {
			generation++
		}
	}
	o := cs.spec(i, generation)
	p := &process{name: o.Client, client: i, file: o.File, counter: &grantCounter{ready: make(chan struct{})}, output: new(testbed.Tail), done: make(chan struct{})}

	prepare := cs.builtIn
	if cs.r.c.Program != nil {
		prepare = cs.copyOfProgram
	}
	input, err := prepare(p, o)
	if err != nil {
		return nil, err
	}
	p.cmd.SysProcAttr = ownProcessGroup()
	p.stdin, err = p.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}

	// The work log refuses unknown clients, so it has to know the name before the first line.
	if cs.r.workLog != nil {
		cs.r.workLog.expect(p.name)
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

		// Children that outlived the process could go on working under its lock.
		err = p.cmd.Wait()
		p.killTree()
		p.ended = cs.r.clock.Now()
		cs.noteExit(p, err)
	}()
	if err := <-started; err != nil {
		return nil, fmt.Errorf("chaos: %s cannot be started: %w", p.name, err)
	}

	cs.latest[i] = p
	cs.all = append(cs.all, p)
	if len(input) > 0 {
		_, err = p.stdin.Write(input)
	}
	return p, err
}

// noteExit notes how a process has ended. An exit that the test has neither asked for nor allowed ends the run.
func (cs *clientSet) noteExit(p *process, err error) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	hasStoppedOnRequest := err == nil && cs.closing
	if p.isKilled || hasStoppedOnRequest {
		return
	}

	p.err = cs.programError(p, fmt.Sprintf("%s ended (%v); it must lock again and again until it is killed", p.name, p.cmd.ProcessState))
	if !p.mayEnd {
		cs.r.abort(p.err)
	}
}

// allowExit lets client i end by itself, as a holder may that has lost its lock.
func (cs *clientSet) allowExit(i int) *process {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.latest[i].mayEnd = true
	return cs.latest[i]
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
	killDescendants(p.ownEnv)
}

// signal sends a signal to the process's group, unless it has ended.
func (p *process) signal(sig syscall.Signal) error {
	// The id of a process that has ended may belong to another by now.
	if p.hasEnded() {
		return os.ErrProcessDone
	}
	return signalGroup(p.cmd.Process.Pid, sig)
}

// startAll starts the clients. It waits for each that records a history, until it is at work.
func (cs *clientSet) startAll(ctx context.Context) error {
	for i := range cs.latest {
		p, err := cs.start(i)
		if err != nil {
			return err
		}

		p.counter.mu.Lock()
		ready := p.counter.ready
		p.counter.mu.Unlock()
		if ready == nil || cs.r.c.usesWorkLog() {
			continue
		}

		limit := time.NewTimer(20 * time.Second)
		select {
		case <-ready:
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
func (cs *clientSet) grants() int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	n := 0
	for _, p := range cs.all {
		n += p.counter.grants()
	}
	return n
}

// current returns the newest process of client i.
func (cs *clientSet) current(i int) *process {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return cs.latest[i]
}

// pause stops the process with SIGSTOP, until resume.
func (p *process) pause() error {
	p.isPaused.Store(true)
	return p.signal(sigStop)
}

func (p *process) resume() {
	p.isPaused.Store(false)
	_ = p.signal(sigCont)
}

// replace kills a client and starts another in its place.
func (cs *clientSet) replace(i int) error {
	cs.kill(cs.current(i))
	_, err := cs.start(i)
	return err
}

func (cs *clientSet) kill(p *process) {
	// The flag is set first, or noteExit would take the exit for a failure of the program.
	cs.mu.Lock()
	p.isKilled = true
	cs.mu.Unlock()

	if !p.hasEnded() {
		p.killTree()
	}
	<-p.done
	_ = p.stdin.Close()
}

// stopAll tells the built-in clients to end by closing their input, waits for them, and returns the merged histories.
func (cs *clientSet) stopAll() (judge.History, error) {
	cs.mu.Lock()
	cs.closing = true
	cs.mu.Unlock()
	for _, p := range cs.latest {
		_ = p.stdin.Close()
	}

	limit := time.NewTimer(20 * time.Second)
	defer limit.Stop()
	for _, p := range cs.latest {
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
	for _, p := range cs.all {
		text, err := os.ReadFile(p.file)
		if err != nil {
			if p.isKilled && errors.Is(err, os.ErrNotExist) {
				continue // killed before it had begun
			}
			return nil, err
		}
		h, err := builtin.ReadHistory(text, p.ended)
		if err != nil {
			return nil, fmt.Errorf("chaos: history of %s: %w", p.name, err)
		}
		all = append(all, h)
	}
	return judge.Merge(all...), nil
}

// killAll kills what still runs.
func (cs *clientSet) killAll() {
	for _, p := range cs.processes() {
		cs.kill(p)
	}
}

// processes returns all processes that were started.
func (cs *clientSet) processes() []*process {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return slices.Clone(cs.all)
}

// close kills what still runs, and removes the clients' files. The result has their content by then.
func (cs *clientSet) close() {
	cs.killAll()
	_ = os.RemoveAll(cs.dir)
}
