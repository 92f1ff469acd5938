//go:build unix

package supervise

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// watchdogArg starts this program as a watchdog. A test binary refuses it.
const watchdogArg = "--watchdog"

// watchdog is a process beside the command. Where this one stands still it tells the command to
// end, and kills it at the end of the lease, unless the slate has a later one by then. When this
// process is gone it kills the command at once.
type watchdog struct {
	cmd   *exec.Cmd
	stdin io.Writer // its end is the end of this process
	slate slate

	asked     int64                    // how often
	known     map[syscall.Signal]int64 // how often it had heard a signal when it was asked last
	dismissed chan struct{}
}

// newWatchdog prepares a watchdog. It will find a command that it has not heard of yet by the variable that marks it.
func newWatchdog(mark string, end, grace time.Duration, stderr io.Writer) (*watchdog, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	s, err := newSlate()
	if err != nil {
		return nil, err
	}
	s.write(wordEnd, int64(end))
	// The watchdog is a moment later than this process, which may be busy.
	s.write(wordGrace, int64(grace-min(moment, grace/2)))
	w := &watchdog{cmd: exec.Command(self, watchdogArg, mark), slate: s, known: map[syscall.Signal]int64{}, dismissed: make(chan struct{})} //nolint:noctx // it ends with this process
	// Under a name of its own it is not found by who ends every redlock, and who does that does
	// not tell the command: see sift.
	w.cmd.Args[0] = "watchdog"
	w.cmd.Dir = "/"
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // not for it is what a terminal tells this group
	w.cmd.ExtraFiles = []*os.File{s.f}
	if f, ok := stderr.(*os.File); ok {
		w.cmd.Stderr = f
	}
	return w, nil
}

// start returns once the watchdog is awake, and watches.
func (w *watchdog) start() (err error) {
	if w.stdin, err = w.cmd.StdinPipe(); err != nil {
		return err
	}
	awake, err := w.cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := w.cmd.Start(); err != nil {
		_ = w.slate.f.Close()
		return err
	}
	if _, err := awake.Read(make([]byte, 1)); err != nil {
		w.dismiss()
		return fmt.Errorf("%s %s: %w", w.cmd.Path, watchdogArg, err)
	}
	return nil
}

// follow tells the watchdog of each renewal until stop is called.
func (w *watchdog) follow(lease Lease, renewed <-chan struct{}) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case <-renewed:
				w.until(now() + remains(lease.Until()))
			case <-stopped:
				return
			}
		}
	}()
	return func() { stopped <- struct{}{} }
}

// sift returns those of some signals that this process had and the watchdog had not. Whoever
// sends one to both means all of a service, so the command has had it as well: systemd tells
// every process of a unit. It takes a moment, and is for one caller at a time.
func (w *watchdog) sift(signals []syscall.Signal) []syscall.Signal {
	if w == nil {
		return signals
	}
	w.asked++
	fmt.Fprintln(w.stdin) // some bytes in its whole life: this pipe is never full
	for end := time.Now().Add(patience); w.slate.read(wordAsked) < w.asked; {
		select {
		case <-w.dismissed:
			return nil
		case <-time.After(moment / 20):
		}
		if time.Now().After(end) {
			return signals // it stands still
		}
	}
	return slices.DeleteFunc(signals, func(s syscall.Signal) bool {
		n := w.slate.read(w.slate.heard(s))
		news := n > w.known[s]
		w.known[s] = n
		return news
	})
}

// guards names the command's process group, and until the end of its lease.
func (w *watchdog) guards(group int) {
	if w != nil {
		w.slate.write(wordGroup, int64(group))
	}
}

func (w *watchdog) until(end time.Duration) {
	if w != nil {
		w.slate.write(wordEnd, int64(end))
	}
}

func (w *watchdog) is(pid int) bool { return w != nil && w.cmd.Process.Pid == pid }

// tells says that the command is told to end.
func (w *watchdog) tells() {
	if w != nil {
		w.slate.write(wordTold, 1)
	}
}

func (w *watchdog) noteFound(pid int, rest []process) {
	if w != nil {
		w.slate.noteFound(pid, rest)
	}
}

// found returns what still ran when the command was first told to end; 0 if that is not known.
func (w *watchdog) found() int64 {
	if w == nil {
		return 0
	}
	return w.slate.read(wordFound)
}

// told says whether the command was told to end, or killed, because of its lease.
func (w *watchdog) told() bool { return w != nil && w.slate.read(wordTold) == 1 }

// dismiss ends it, and nothing else.
func (w *watchdog) dismiss() {
	if w != nil {
		close(w.dismissed)
		_ = w.cmd.Process.Kill()
		_ = w.cmd.Wait()
		_ = w.slate.f.Close()
	}
}

// Watchdog is what a watchdog does. It reports whether this process was to be one.
func Watchdog(args []string, in io.Reader, out, stderr io.Writer) bool {
	if len(args) != 2 || args[0] != watchdogArg {
		return false
	}
	pipe, ok := in.(*os.File)
	if !ok {
		return true
	}
	_ = os.WriteFile("/proc/self/comm", []byte("watchdog"), 0)
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	signals := make(chan os.Signal, 64)
	signal.Notify(signals, append(forwarded(), syscall.SIGPIPE)...)
	d := &dog{mark: args[1], slate: slate{os.NewFile(3, "slate")}, parent: os.Getppid(), since: beganAt(os.Getpid())}
	d.home, _ = syscall.Getpgid(d.parent)
	gone := make(chan struct{})
	go d.listen(pipe, signals, gone)
	fmt.Fprint(out, "!")
	for told, last := false, false; !last; {
		last = watch(gone, d.terms, d.tell, now)
		d.slate.write(wordTold, 1)
		if left := hunt(int(d.slate.read(wordGroup)), d.find); len(left) > 0 && !told {
			told = true
			fmt.Fprint(stderr, Unkillable(list(left)))
		}
		// The supervisor may have been stopped just before it starts the command.
		select {
		case <-gone:
		case <-time.After(lookAgain):
		}
	}
	d.returnTerminal() // a command that was just starting another showed no mark before
	return true
}

// listen answers the supervisor until that is gone.
func (d *dog) listen(pipe io.Reader, signals <-chan os.Signal, gone chan<- struct{}) {
	asked := make(chan struct{})
	go func() {
		for buf := make([]byte, 1); ; asked <- struct{}{} {
			if _, err := pipe.Read(buf); err != nil {
				d.returnTerminal()
				close(gone)
				return
			}
		}
	}()
	for {
		select {
		case s := <-signals:
			word := d.slate.heard(s.(syscall.Signal))
			d.slate.write(word, d.slate.read(word)+1)
		case <-asked:
			go d.answer()
		}
	}
}

// answer says that a moment has passed. In many short steps it takes longer on a busy machine, where
// who sends a signal to many processes does, too.
func (d *dog) answer() {
	for range 10 {
		time.Sleep(moment / 10)
	}
	d.slate.write(wordAsked, d.slate.read(wordAsked)+1)
}

// watch returns when the lease has ended, or the process that has it, which it reports. It tells
// the command to end in the grace before.
func watch(gone <-chan struct{}, terms func() (end, grace time.Duration), tell func(), now func() time.Duration) (last bool) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for l := (leash{}); ; {
		select {
		case <-gone:
			return true
		case <-timer.C:
		}
		l.end, l.grace = terms()
		what, wait := l.due(now())
		switch what {
		case endNow:
			tell()
		case killNow:
			return false
		case goOn:
		}
		timer.Reset(wait)
	}
}

// dog is the watchdog's own view of the command.
type dog struct {
	mark   string // a variable that only the command was started with
	slate  slate
	parent int    // the supervisor
	home   int    // its process group, which had the terminal
	since  uint64 // when the watchdog began: the command is younger
}

// terms are the end of the lease, and how long before it the command is to be told: not at all
// where the supervisor has told it, or has yet to start it, perhaps with a later end.
func (d *dog) terms() (end, grace time.Duration) {
	if d.slate.read(wordTold) == 0 && d.slate.read(wordGroup) != 0 {
		grace = time.Duration(d.slate.read(wordGrace))
	}
	return time.Duration(d.slate.read(wordEnd)), grace
}

// tell tells the command to end.
func (d *dog) tell() {
	d.slate.write(wordTold, 1)
	group, rest := int(d.slate.read(wordGroup)), d.find()
	d.slate.noteFound(group, rest)
	ask(syscall.SIGTERM, group, rest)
}

// find looks among the supervisor's children. While and after that ends they get another parent,
// and show by their mark whose they are.
func (d *dog) find() []process {
	return kin(processes(), func(p process) bool {
		return p.began >= d.since && p.pid != os.Getpid() && (p.parent == d.parent || marked(p.pid, d.mark))
	})
}

// returnTerminal gives the terminal back that the command had, as the supervisor would have
// done: who waits for that one may read from it next.
func (d *dog) returnTerminal() {
	tty := controllingTerminal()
	if tty < 0 {
		return
	}
	defer closeTerminal(tty)
	if group, ok := foregroundOf(tty); ok && d.home > 0 && d.had(group) {
		bring(tty, d.home, nil)
	}
}

// had says whether a process group is the command's, or nobody's any more: the supervisor may have
// been killed before it could name it.
func (d *dog) had(group int) bool {
	return group == int(d.slate.read(wordGroup)) || !slices.ContainsFunc(processes(), func(p process) bool {
		return p.group == group && !p.ended && !marked(p.pid, d.mark)
	})
}
