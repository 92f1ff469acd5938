package wire

// Piece is one request with the bytes that it was sent as. Bytes that are no request have no Command.
type Piece struct {
	Command Command
	Bytes   []byte
}

// Splitter cuts the requests of one connection into whole ones, so that each can be replaced. Its zero value is ready for
// use.
type Splitter struct {
	decoder Decoder
	pending []byte // the start of a request
	offset  int64  // of pending in the stream
}

// Split returns the requests that end in chunk, and keeps the start of the next. Together the pieces of all calls are the
// stream.
func (s *Splitter) Split(chunk []byte) (pieces []Piece) {
	s.pending = append(s.pending, chunk...)
	s.decoder.decode(chunk, func(c Command, end int64) {
		size := end - s.offset
		pieces = append(pieces, Piece{c, s.pending[:size:size]})
		s.pending = s.pending[size:]
		s.offset = end
	})

	// No request will end in a stream that cannot be read, so its bytes must not wait for one.
	if s.decoder.scanner.isBroken {
		pieces = append(pieces, Piece{Bytes: s.pending})
		s.pending = nil
	}
	return pieces
}
