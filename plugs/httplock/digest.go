package httplock

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/url"
	"strings"
)

// deepestMultipart limits the levels of a multipart body that are parsed, since each level copies the body.
const deepestMultipart = 3

// digest hashes parts so that different lists give different results.
func digest(parts ...string) string {
	hash := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(hash, "%d:%s", len(part), part)
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// keysOf returns the common key of a request's answer and the name of its lock. They differ, because a Locker without a prefix
// may share its Redis with the store.
func keysOf(namespace, user, given string) (key, lock string) {
	const prefix = "idempotency:"
	id := digest(user, given)
	if namespace == "" {
		return prefix + id, prefix + id + ":lock"
	}

	// Braces in the key would be a Cluster's hash tag, and the length of a lock's name is limited.
	return prefix + url.PathEscape(namespace) + ":" + id, prefix + digest(namespace, user, given) + ":lock"
}

// digestMultipart hashes the headers and contents of a multipart body's parts, in their order, without the boundaries
// of the first depth levels. ok is false for any other body, including a malformed one.
func digestMultipart(contentType string, body []byte, depth int) (sum string, ok bool) {
	kind, params, err := mime.ParseMediaType(contentType)
	if err != nil || !strings.HasPrefix(kind, "multipart/") || depth == 0 {
		return "", false
	}
	if !bytes.Contains(body, []byte("\n--"+params["boundary"]+"--")) { // the reader takes an end within headers for the last boundary
		return "", false
	}

	// The boundary is the one parameter that a retry may change.
	parts := multipart.NewReader(bytes.NewReader(body), params["boundary"])
	delete(params, "boundary")
	sum = digest(mime.FormatMediaType(kind, params))

	for {
		part, err := parts.NextRawPart()
		if err != nil {
			return sum, err == io.EOF //nolint:errorlint // a wrapped EOF means that a boundary is missing
		}
		content, err := io.ReadAll(part)
		if err != nil {
			return "", false
		}

		contentSum, nested := digestMultipart(part.Header.Get("Content-Type"), content, depth-1)
		if nested {
			part.Header.Del("Content-Type") // it has the inner boundary
		} else {
			contentSum = digest("content", string(content))
		}
		sum = digest(sum, url.Values(part.Header).Encode(), contentSum) // Encode sorts the headers
	}
}
