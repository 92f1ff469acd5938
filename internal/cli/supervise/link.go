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
	End     time.Duration  // of the lease's validity, on the clock of now; every order has it
	Cut     bool           // the lease is lost, or not wanted any more
	Start   *launch        // in the first order
	Heard   syscall.Signal // the supervisor had this signal, which is meant for the job
	Control syscall.Signal // of job control: for the command's process group, at once
}

// launch is the command that a watchdog is to start. It is not on the watchdog's command line, where whoever looks for
// the command would find it.
type launch struct {
	Rules
	Self      string // this program's file, which a watchdog cannot find by its own name
	Path      string
	Argv, Env []string
	Front     bool // the command gets the terminal
	Home      int  // the supervisor's process group, which gets the terminal back
}

// report is a message from the watchdog to the supervisor. The first is empty, and says that the watchdog is ready.
type report struct {
	Errno   syscall.Errno  // why the command could not be started
	Started int            // the command's process number
	Group   int            // the command has moved to this process group
	Stopped syscall.Signal // what stopped the command
	Ended   bool           // the command has ended; the rest of the job may go on
	Notice  string
	Warning string
	Outcome *Outcome // in the last report
}

// link is one end of the socket between supervisor and watchdog. Each learns of the other's death by its end. The
// messages are gobs, since arguments and variables need not be UTF-8.
type link[In, Out order | report] struct {
	socket *os.File
	out    *gob.Encoder
	in     chan In // closed at the socket's end
}

func newLink[In, Out order | report](fd int) *link[In, Out] {
	syscall.CloseOnExec(fd)
	_ = syscall.SetNonblock(fd, true) // so that Close ends a Read
	l := &link[In, Out]{socket: os.NewFile(uintptr(fd), "link"), in: make(chan In)}
	l.out = gob.NewEncoder(l.socket)
	go func() {
		defer close(l.in)
		for in := gob.NewDecoder(l.socket); ; {
			var message In
			if in.Decode(&message) != nil {
				return
			}
			l.in <- message
		}
	}()
	return l
}

// send waits while the socket is full. A failure shows as the end of l.in.
func (l *link[In, Out]) send(message Out) { _ = l.out.Encode(message) }

func (l *link[In, Out]) close() {
	_ = l.socket.Close()
	for range l.in { // the reader ends once nobody keeps it waiting
	}
}
