// Package wire reads the traffic between clients and Redis servers, and picks the requests that explain a violation.
//
// The fault proxies pass the bytes of each connection to a [Conn] of a [Recorder]. It parses them as RESP, pairs each
// request with its reply to an exchange, words both without passwords, and adds them to the client's journal. After a
// violation, [Recorder.Excerpt] folds repeated exchanges into lines, and chooses a few for the violation's story: the
// account that redlock chaos prints. [Passwords] hides passwords in all its other output too.
//
// The form of a request is its text without the words that may be tokens. Its kind is coarser: the command with its
// script and options, and whether it succeeded.
package wire
