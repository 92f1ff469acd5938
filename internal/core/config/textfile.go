package config

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/redlock-go/redlock/internal/core/errtype"
)

// This file reads and decodes the files that settings name.

// maxFileSize is far above a system's whole bundle of authorities, which has a few hundred KiB.
const maxFileSize = 16 << 20

var errLargeFile = fmt.Errorf("the file is larger than %d MiB, so it is no password or certificate; correct the path", maxFileSize>>20)

// readFile returns the contents of a password or PEM file. Its errors omit the path, and follow the name of the setting.
func readFile(path string) ([]byte, error) {
	file, err := os.Open(path) // #nosec G304 -- the user names the file
	if err != nil {
		return nil, unreadableError(err)
	}
	defer file.Close()

	// A pipe or a device has no size to ask for.
	data, err := io.ReadAll(io.LimitReader(file, maxFileSize+1))
	if err != nil {
		return nil, unreadableError(err)
	}
	if len(data) > maxFileSize {
		return nil, fmt.Errorf("cannot be read: %w", errLargeFile)
	}
	return data, nil
}

// unreadableError adds advice to a file error, and strips the path. In a malformed URL, the supposed path may contain a
// secret.
func unreadableError(err error) error {
	if e, ok := errtype.As[*os.PathError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("cannot be read: %w; name a file that this user may read", err)
}

// decodeText is [Decode] for a whole file. ok is false if the data is not text.
func decodeText(data []byte) (text string, ok bool) {
	decoded, _ := io.ReadAll(Decode(bytes.NewReader(data))) // memory does not fail

	if utf16Order(data) != nil {
		return string(decoded), len(data)%2 == 0
	}
	return string(decoded), !bytes.ContainsRune(data, 0)
}

const byteOrderMark = "\ufeff"

// Decode returns the text of a file as UTF-8, without the byte order mark at its start. The file has UTF-8, or UTF-16
// with a mark, as Windows saves it.
func Decode(file io.Reader) io.Reader {
	in := bufio.NewReader(file)
	start, _ := in.Peek(len(byteOrderMark)) // the next read meets the error again

	if order := utf16Order(start); order != nil {
		_, _ = in.Discard(2)
		return &utf16Reader{in: in, order: order}
	}
	if string(start) == byteOrderMark {
		_, _ = in.Discard(len(byteOrderMark))
	}
	return in
}

// utf16Order returns the byte order that the start of a file announces, or nil if it has no mark of UTF-16.
func utf16Order(start []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(start, []byte("\xff\xfe")):
		return binary.LittleEndian
	case bytes.HasPrefix(start, []byte("\xfe\xff")):
		return binary.BigEndian
	}
	return nil
}

// utf16Reader converts UTF-16 to UTF-8. It drops an odd last byte, which a killed writer may leave.
type utf16Reader struct {
	in      *bufio.Reader
	order   binary.ByteOrder
	decoded bytes.Buffer
}

func (u *utf16Reader) Read(p []byte) (int, error) {
	if u.decoded.Len() == 0 {
		if err := u.decodeRune(); err != nil {
			return 0, err
		}
	}
	return u.decoded.Read(p)
}

// decodeRune moves one character, of one unit or two, from u.in to u.decoded.
func (u *utf16Reader) decodeRune() error {
	units, err := u.in.Peek(4)
	if len(units) < 2 {
		return err
	}

	char, size := rune(u.order.Uint16(units)), 2
	if len(units) == 4 {
		if pair := utf16.DecodeRune(char, rune(u.order.Uint16(units[2:]))); pair != utf8.RuneError {
			char, size = pair, 4
		}
	}

	u.decoded.WriteRune(char)
	_, err = u.in.Discard(size)
	return err
}
