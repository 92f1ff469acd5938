package wire

import (
	"bytes"
	"strconv"
	"strings"
)

// The bounds of one message. The rest of it is read, but not kept.
const (
	maxWord    = 64 << 10
	maxWords   = 1024
	maxMessage = 1 << 20
	maxDepth   = 32
)

// Types of RESP, by their first byte.
const (
	simpleTypes    = "+-:_,#("
	blobTypes      = "$!="
	aggregateTypes = "*~>%|"
	null           = '_'
	attribute      = '|'
	inline         = 'i' // a request that is a line of words
)

// atom is a value without parts.
type atom struct {
	kind byte
	text string
}

// message is a request, a reply or a push. Nested values are flattened.
type message struct {
	kind  byte
	atoms []atom
	size  int
}

// level is an aggregate that is being read.
type level struct {
	left        int64
	isAttribute bool
}

// scanner splits one direction of a connection into messages of RESP, the protocol of Redis. Chunks may end anywhere.
type scanner struct {
	offset   int64 // bytes read so far
	isBroken bool  // the stream is no RESP, so no later byte has a known meaning

	text     []byte // of the line or blob that is being read
	blobKind byte
	blobSize int64
	blobLeft int64 // including its CRLF
	open     []level
	current  message
}

// scan calls found for each message that ends in chunk. During that call, offset is the end of the message.
func (s *scanner) scan(chunk []byte, isRequest bool, found func(message)) {
	for len(chunk) > 0 && !s.isBroken {
		var n int
		var endsValue bool
		if s.blobLeft > 0 {
			n, endsValue = s.readBlob(chunk)
		} else {
			n, endsValue = s.readLine(chunk, isRequest)
		}
		chunk = chunk[n:]
		s.offset += int64(n)

		if !endsValue {
			continue
		}
		if endsMessage := s.closeLevels(); endsMessage {
			found(s.current)
			s.current = message{}
		}
	}
}

func (s *scanner) keep(part []byte) {
	s.text = append(s.text, part[:min(len(part), maxWord-len(s.text))]...)
}

func (s *scanner) readBlob(chunk []byte) (n int, endsValue bool) {
	n = int(min(int64(len(chunk)), s.blobLeft))
	s.keep(chunk[:n])
	s.blobLeft -= int64(n)
	if s.blobLeft > 0 {
		return n, false
	}

	// Cutting to blobSize removes the CRLF.
	s.add(s.blobKind, string(s.text[:min(s.blobSize, maxWord)]))
	s.text = s.text[:0]
	return n, true
}

func (s *scanner) readLine(chunk []byte, isRequest bool) (n int, endsValue bool) {
	part, _, isWhole := bytes.Cut(chunk, []byte("\n"))
	s.keep(part)
	if !isWhole {
		return len(chunk), false
	}

	line := strings.TrimSuffix(string(s.text), "\r")
	s.text = s.text[:0]

	switch {
	case isRequest && len(s.open) == 0 && !strings.HasPrefix(line, "*"):
		endsValue = s.readInline(line)
	case line == "", isRequest && len(s.open) > 0 && line[0] != '$': // the array of a request has only bulk strings
		s.isBroken = true
	default:
		endsValue = s.readHeader(line[0], line[1:])
	}
	return len(part) + 1, endsValue
}

func (s *scanner) readInline(line string) (endsValue bool) {
	words := splitInline(line)
	if len(words) > 0 && !commandName.MatchString(words[0]) {
		s.isBroken = true
		return false
	}

	for _, word := range words {
		s.add(inline, word)
	}
	return true
}

func (s *scanner) readHeader(kind byte, rest string) (endsValue bool) {
	if len(s.open) == 0 {
		s.current.kind = kind
	}
	if isOneOf(kind, simpleTypes) {
		s.add(kind, rest)
		return true
	}

	size, err := strconv.ParseInt(rest, 10, 32)
	switch {
	case err != nil, !isOneOf(kind, blobTypes+aggregateTypes), len(s.open) == maxDepth:
		s.isBroken = true
	case size < 0: // RESP2's null
		s.add(null, "")
		return true
	case isOneOf(kind, blobTypes):
		s.blobKind = kind
		s.blobSize = size
		s.blobLeft = size + 2
	case size == 0:
		return kind != attribute // an empty aggregate is complete, but an attribute is no value
	case kind == '%', kind == attribute: // size counts pairs of key and value
		s.open = append(s.open, level{left: 2 * size, isAttribute: kind == attribute})
	default:
		s.open = append(s.open, level{left: size})
	}
	return false
}

func isOneOf(kind byte, kinds string) bool { return strings.IndexByte(kinds, kind) >= 0 }

func (s *scanner) add(kind byte, text string) {
	// An attribute only describes the next value, so its contents are not kept.
	for _, l := range s.open {
		if l.isAttribute {
			return
		}
	}

	m := &s.current
	if len(s.open) == 0 {
		m.kind = kind
	}
	if len(m.atoms) < maxWords && m.size < maxMessage {
		m.atoms = append(m.atoms, atom{kind, text})
		m.size += len(text)
	}
}

// closeLevels counts a value that has ended, and reports whether the message ends with it.
func (s *scanner) closeLevels() bool {
	for len(s.open) > 0 {
		top := &s.open[len(s.open)-1]
		top.left--
		if top.left > 0 {
			return false
		}
		s.open = s.open[:len(s.open)-1]
		if top.isAttribute { // the value that it describes follows
			return false
		}
	}
	return true
}
