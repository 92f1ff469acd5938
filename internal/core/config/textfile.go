package config

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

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

// Decode returns the text of a file as UTF-8, without the byte order mark at its start. The file has UTF-8, or UTF-16
// with a mark, as Windows saves it. Invalid UTF-16 becomes U+FFFD. Other bytes stay as they are, since a password need
// not be UTF-8.
func Decode(data []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // neither decoder fails on any input
	return text
}
