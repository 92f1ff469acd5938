package token

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// Ticket is the content of the string with which a holder, the giver, passes its lock to another process. Lease.Ticket
// writes it, and Locker.Redeem reads it.
type Ticket struct {
	Name        string `json:"n"`
	Token       string `json:"t"`
	Namespace   string `json:"p"`           // identifies the nodes, max TTL and prefix to which Name belongs
	Group       string `json:"s,omitempty"` // a digest of the giver's group name; absent in data of 0.2
	Bucket      string `json:"b,omitempty"` // the bucket of WithBucket
	Fence       int64  `json:"f,omitempty"` // the highest fencing token that may have been used
	CrashMarker string `json:"h,omitempty"` // the giver's token if the lock has a crash marker of WithCrashPause
	Run         string `json:"r,omitempty"` // the ID of the job's run
	Tick        int64  `json:"k,omitempty"` // the time for which that run was scheduled, in Unix milliseconds
	Period      int64  `json:"d,omitempty"` // the period of that run, in ms

	MinHold  int64 `json:"m,omitempty"` // the remainder of the giver's min hold, in ms
	Recorded bool  `json:"g,omitempty"` // the nodes have a record of the ticket; false in data of 0.2
}

// The text of a ticket is TicketKind, followed by the checksum and the JSON in base64.
const (
	TicketKind = "redlock1."
	TicketSum  = 8 // the length of the checksum in bytes
)

// Text encodes the ticket as a string that is safe in JSON, URLs and headers.
func (t *Ticket) Text() string {
	data, _ := json.Marshal(t) //nolint:errchkjson // strings and a number: it cannot fail
	sum := sha256.Sum256(data)
	return TicketKind + base64.RawURLEncoding.EncodeToString(append(sum[:TicketSum], data...))
}

// maxTicket bounds the text of a ticket. The longest is about a third of that, if JSON escapes each byte of its names.
const maxTicket = 128 << 10

// ReadTicket decodes the result of [Ticket.Text].
func ReadTicket(text string) (*Ticket, error) {
	corrupted := diag.Wrong("ticket", "", "is truncated or corrupted; pass it on exactly as Lease.Ticket returned it")
	encoded, isTicket := strings.CutPrefix(text, TicketKind)
	if !isTicket || len(text) > maxTicket {
		return nil, corrupted
	}

	data, err := base64.RawURLEncoding.DecodeString(encoded)
	if err != nil || len(data) <= TicketSum {
		return nil, corrupted
	}

	t := &Ticket{}
	sum := sha256.Sum256(data[TicketSum:])
	if string(sum[:TicketSum]) != string(data[:TicketSum]) || json.Unmarshal(data[TicketSum:], t) != nil {
		return nil, corrupted
	}
	return t, nil
}
