package redisanswers

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/redis/go-redis/v9"

	"github.com/redlock-go/redlock/plugs/httplock"
	"github.com/redlock-go/redlock/plugs/httplock/internal/stores"
)

// This file says under which keys of Redis an answer may be, and in which form. Package stores has the rules.

// places are the keys of Redis for one key of the store. Without a scope, all three keys are the same.
type places struct {
	key    string // as the store was given it
	scope  string
	common string // where an answer is, unless another scope has taken that key
	own    string // where it is then
}

func placesOf(key string) places {
	at := places{key: key, own: key}
	at.common, at.scope = stores.Split(key)
	if at.scope != "" {
		at.own += "{" + at.common + "}" // so that a replay needs only one master of a Cluster
	}
	return at
}

// keys returns the keys to read.
func (at places) keys() []string {
	if at.scope == "" {
		return []string{at.own}
	}
	return []string{at.own, at.common}
}

// choose returns the answer among the GETs of [places.keys], and its key. The answer is nil if there is none.
func (at places) choose(gets []*redis.StringCmd) (answer *httplock.Answer, place string, err error) {
	own, ownErr := decode(gets[0])
	if at.scope == "" {
		return own, at.own, ownErr
	}

	// If both have this scope's mark, Put has written the common key later.
	common, commonErr := decode(gets[1])
	switch {
	case common != nil && stores.IsOwn(common.Header, at.scope):
		return common, at.common, nil
	case own != nil:
		return own, at.own, nil
	case common != nil && !stores.IsForeign(common.Header, at.scope):
		return common, at.common, nil
	}
	return nil, "", cmp.Or(ownErr, commonErr)
}

// receiptBody is the same in all receipts, so it is not stored.
var receiptBody = string(new(httplock.Answer).Receipt().Body)

// stored is an answer as JSON.
type stored struct {
	httplock.Answer
	// Body hides that of Answer. It is absent from a receipt, and null for any other answer without a body.
	Body json.RawMessage `json:"body,omitempty"`
}

func encode(answer *httplock.Answer) ([]byte, error) {
	if answer.Status == http.StatusGone && string(answer.Body) == receiptBody {
		return json.Marshal(stored{Answer: *answer})
	}
	return json.Marshal(answer)
}

// decode returns the answer that a GET has found, or nil.
func decode(get *redis.StringCmd) (*httplock.Answer, error) {
	text, err := get.Bytes()
	if errors.Is(err, redis.Nil) {
		return nil, nil //nolint:nilnil // as Answers.Get
	} else if err != nil {
		return nil, err
	}

	answer := &httplock.Answer{Body: []byte(receiptBody)} // stays only if the JSON has no body
	if err := json.Unmarshal(text, answer); err != nil {
		return nil, err
	}
	return answer, nil
}
