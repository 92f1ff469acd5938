package config

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"unicode/utf16"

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

	// A pipe or a device has no size to ask for. One byte beyond the limit shows that the file is too large.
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

// decodeText is [Decode] with a check. ok is false if the data is not text.
func decodeText(data []byte) (text string, ok bool) {
	if IsUTF16(data) {
		return Decode(data), len(data)%2 == 0
	}
	return Decode(data), !bytes.ContainsRune(data, 0)
}

// The byte order marks.
const (
	markUTF8    = "\ufeff"
	markUTF16LE = "\xff\xfe"
	markUTF16BE = "\xfe\xff"
)

// Decode returns the text of a file as UTF-8, without the byte order mark at its start. The file has UTF-8, or UTF-16
// with a mark, as Windows saves it. An odd last byte of UTF-16 is dropped, since package chaos also decodes logs
// whose writer may have been killed.
func Decode(data []byte) string {
	order := utf16Order(data)
	if order == nil {
		return string(bytes.TrimPrefix(data, []byte(markUTF8)))
	}

	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = order.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units[1:])) // the first unit is the byte order mark
}

// IsUTF16 reports whether a file starts with a byte order mark of UTF-16.
func IsUTF16(start []byte) bool { return utf16Order(start) != nil }

// utf16Order returns the byte order that the start of a file announces, or nil if it has no mark of UTF-16.
func utf16Order(start []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(start, []byte(markUTF16LE)):
		return binary.LittleEndian
	case bytes.HasPrefix(start, []byte(markUTF16BE)):
		return binary.BigEndian
	}
	return nil
}
