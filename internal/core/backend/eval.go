package backend

import (
	"strconv"
	"time"

	"github.com/redlock-go/redlock/internal/core/scripts"
)

// Evaluation is a run of a script whose meaning only its caller knows. The caller builds the arguments and reads
// Reply.Result. The script may run twice if a connection breaks.
type Evaluation struct {
	Script *scripts.Script
	Keys   []string // at least one; on a Cluster each gets the bucket's hash tag
	Args   []string
	// Ends is a token whose hold on the lock the script ends, so that cache mode removes its entry from the ledger.
	Ends string
	// Undoes identifies the write that the script takes back, if it does. The pipeline repeats such a script after a
	// failure, as it does a release. So it must be safe to run at any later time, and its first key must be that of the
	// lock.
	Undoes string
	// Checked sends the closing check with the call. The answer of a node that may not vote then has an error, beside
	// its Result.
	Checked bool
	// Asking sends ASKING first, as a Cluster's redirection ASK demands.
	Asking bool
	// Outcome returns the reply's Code, or None for a result that the script cannot have returned. Such a result never
	// reaches the caller. [Kind.Outcome] serves simple results, as in Integer.Outcome.
	Outcome func(result Value) Code
}

// Call returns the call that runs e. On a Cluster it goes to the bucket of routingKey or, if that is "", of the first key.
func (e Evaluation) Call(routingKey string) Call {
	return Call{Op: Eval, Key: e.Keys[0], RoutingKey: routingKey, Eval: &e}
}

// ProbesScript reads and writes a probe record. Package trust, which knows no scripts, builds its calls.
var ProbesScript = scripts.Load("probes")

// LockersScript counts the Lockers that use a node. Package node must know that it is no call of the program.
var LockersScript = scripts.Load("lockers")

// The count of the Lockers is kept for each CountPeriod, in a key that ends with CountSuffix.
const (
	CountPeriod = 20 * time.Second
	CountSuffix = "lockers"
)

// Millis returns d as a script's argument.
func Millis(d time.Duration) string { return strconv.FormatInt(d.Milliseconds(), 10) }

// Name returns the name that a NodeError uses for the call.
func (c *Call) Name() string {
	if c.Op == Eval {
		return c.Eval.Script.Name
	}
	return c.Op.String()
}
