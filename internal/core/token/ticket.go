package token

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/redlock-go/redlock/internal/core/diag"
)

// Ticket is what a ticket says.
type Ticket struct {
	Name        string `json:"n"`
	Token       string `json:"t"`
	Namespace   string `json:"p"`           // whose names it is about: nodes, max TTL and prefix
	Group       string `json:"s,omitempty"` // a digest of the giver's group name; older versions write and read none
	Bucket      string `json:"b,omitempty"` // of WithBucket
	Fence       int64  `json:"f,omitempty"` // the last number that may have been used
	CrashMarker string `json:"h,omitempty"` // the crash marker of WithCrashPause
	Run         string `json:"r,omitempty"` // the id of the job's run
	Tick        int64  `json:"k,omitempty"` // of that run, in ms
	Period      int64  `json:"d,omitempty"`

	MinHold  int64 `json:"m,omitempty"` // the ms that were left of the giver's min hold
	Recorded bool  `json:"g,omitempty"` // the nodes have a record of it, as older versions left none
}

// What the text of a ticket begins with.
const (
	TicketKind = "redlock1."
	TicketSum  = 8 // bytes of its digest, which go first
)

// Text is the ticket as it travels: safe in JSON, URLs and headers.
func (t *Ticket) Text() string {
	data, _ := json.Marshal(t) //nolint:errchkjson // strings and a number: it cannot fail
	sum := sha256.Sum256(data)
	return TicketKind + base64.RawURLEncoding.EncodeToString(append(sum[:TicketSum], data...))
}

// ReadTicket reads what Text wrote.
func ReadTicket(text string) (*Ticket, error) {
	t := &Ticket{}
	data, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(text, TicketKind))
	if err == nil && strings.HasPrefix(text, TicketKind) && len(data) > TicketSum {
		sum := sha256.Sum256(data[TicketSum:])
		if string(sum[:TicketSum]) == string(data[:TicketSum]) && json.Unmarshal(data[TicketSum:], t) == nil {
			return t, nil
		}
	}
	return nil, diag.Wrong("ticket", "", "is truncated or corrupted; pass it on exactly as Lease.Ticket returned it")
}
