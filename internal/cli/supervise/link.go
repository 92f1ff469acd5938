//go:build unix

package supervise

import (
	"encoding/gob"
	"os"
	"syscall"
	"time"
)

// order is a message from the supervisor to the watchdog.
type order struct {
	End     time.Duration  // the lease's expiry, on the clock of the function now; set in every order
	Cut     bool           // the lease is lost or no longer wanted
	Start   *launch        // the command to start; set in the first order
	Heard   syscall.Signal // a signal that the supervisor received, to be forwarded to the job
	Urgent  syscall.Signal // a job control signal that the supervisor received, to be forwarded immediately
	Control syscall.Signal // the supervisor's own job control signal, to be sent to the command's process group immediately

	RelaysTerminal bool // the terminal's signals reach the job only through the supervisor; set in every order
}

// launch describes the command for the watchdog to start. It is not passed on the watchdog's command line, where a
// search for the command, as with pgrep -f, would match it.
type launch struct {
	Rules
	Self      string // this program's file, which the watchdog cannot find from its own name
	Path      string
	Argv, Env []string
	Front     bool // the command gets the terminal
	Home      int  // the supervisor's process group, which gets the terminal back

	PIDVariables []string // the variables of Env that are to hold the command's PID
}

// report is a message from the watchdog to the supervisor. The first is empty, and says that the watchdog is ready.
type report struct {
	Errno   syscall.Errno  // why the command could not be started
	Started int            // the command's PID
	Group   int            // the command has moved to this process group
	Stopped syscall.Signal // the signal that stopped the command
	Ended   bool           // the command has exited; the rest of the job may still run
	Notice  string
	Warning string
	Outcome *Outcome // set in the last report
}

// link is one end of the socket between supervisor and watchdog. Each detects the other's death by EOF. Messages are
// encoded with gob, since arguments and variables need not be UTF-8.
type link[In, Out order | report] struct {
	socket *os.File
	out    *gob.Encoder
	in     chan In // closed at EOF
}

func newLink[In, Out order | report](fd int) *link[In, Out] {
	// If a child inherited this end, the other process would see no EOF when this one dies.
	syscall.CloseOnExec(fd)
	_ = syscall.SetNonblock(fd, true) // so that Close interrupts a Read
	l := &link[In, Out]{socket: os.NewFile(uintptr(fd), "link"), in: make(chan In)}
	l.out = gob.NewEncoder(l.socket)

	go func() {
		defer close(l.in)
		for in := gob.NewDecoder(l.socket); ; {
			// Each message needs a new variable, since gob omits zero fields and would leave their old values.
			var message In
			if in.Decode(&message) != nil {
				return
			}
			l.in <- message
		}
	}()
	return l
}

// send blocks while the socket is full. It ignores errors, since a broken socket also closes l.in.
func (l *link[In, Out]) send(message Out) { _ = l.out.Encode(message) }

func (l *link[In, Out]) close() {
	_ = l.socket.Close()
	for range l.in { // drain, so that the reading goroutine can exit
	}
}
