package httplock

import (
	"encoding/binary"
	"encoding/hex"
	"net/http"
	"slices"

	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

// packed is an [Answer] in one allocation. A receipt takes about 70 bytes so, and 600 as a struct with a map of headers.
// It is a sequence of varints and texts, and never leaves the process.
type packed string

// packing is a packed answer while it is written or read.
type packing []byte

// A text begins with a varint, whose remainder by textKinds is its kind. The comment of each kind says what the quotient is.
const (
	plainText = iota // the number of bytes that follow
	hexText          // the same; the text is their hexadecimal form, as a digest is
	stockText        // an index of stockTexts
	textKinds
)

// stockTexts are in every receipt, or in most.
var stockTexts = []string{StatusHeader, stores.ScopeHeader, "Location", receiptText}

func pack(a *Answer) packed {
	var p packing
	p.addText(a.Request)
	p.addText(a.Multipart)
	p.addText(a.Verifier)
	p.addNumber(a.Status)

	p.addNumber(len(a.Header))
	for name, values := range a.Header {
		p.addText(name)
		p.addNumber(len(values))
		for _, value := range values {
			p.addText(value)
		}
	}

	p.addText(string(a.Body))
	return packed(p)
}

func (whole packed) unpack() *Answer {
	p := packing(whole)
	a := new(Answer)
	a.Request = p.takeText()
	a.Multipart = p.takeText()
	a.Verifier = p.takeText()
	a.Status = p.takeNumber()

	names := p.takeNumber()
	if names > 0 {
		a.Header = make(http.Header, names)
	}
	for range names {
		name := p.takeText()
		a.Header[name] = nil // a header without values is one that the handler has deleted
		for range p.takeNumber() {
			a.Header[name] = append(a.Header[name], p.takeText())
		}
	}

	if body := p.takeText(); body != "" {
		a.Body = []byte(body)
	}
	return a
}

func (p *packing) addNumber(n int) { *p = binary.AppendVarint(*p, int64(n)) }

func (p *packing) takeNumber() int {
	n, size := binary.Varint(*p)
	*p = (*p)[size:]
	return int(n)
}

func (p *packing) addText(text string) {
	if i := slices.Index(stockTexts, text); i >= 0 {
		p.addNumber(i*textKinds + stockText)
		return
	}

	if raw, err := hex.DecodeString(text); err == nil && hex.EncodeToString(raw) == text { // capitals would not come back
		p.addNumber(len(raw)*textKinds + hexText)
		*p = append(*p, raw...)
		return
	}

	p.addNumber(len(text)*textKinds + plainText)
	*p = append(*p, text...)
}

func (p *packing) takeText() string {
	head := p.takeNumber()
	n, kind := head/textKinds, head%textKinds
	if kind == stockText {
		return stockTexts[n]
	}

	raw := (*p)[:n]
	*p = (*p)[n:]
	if kind == hexText {
		return hex.EncodeToString(raw)
	}
	return string(raw)
}
