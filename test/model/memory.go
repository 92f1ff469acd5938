package main

import (
	"encoding/json"
	"os"
	"path/filepath"
)

// memory is a folder with the output of complete searches, by the hash of their inputs. It only saves time: a search
// that cannot be read or written there is made again. The empty memory keeps nothing.
type memory string

func openMemory() memory {
	cache, err := os.UserCacheDir()
	if err != nil {
		return ""
	}
	return memory(filepath.Join(cache, "redlock-models"))
}

func (m memory) recall(key string) (out output, found bool) {
	if m == "" {
		return out, false
	}
	text, err := os.ReadFile(filepath.Join(string(m), key))
	if err != nil {
		return out, false
	}
	err = json.Unmarshal(text, &out) // fails for a file that was written in part
	return out, err == nil
}

func (m memory) keep(key string, out output) {
	text, err := json.Marshal(out)
	if err == nil && os.MkdirAll(string(m), 0o750) == nil {
		_ = os.WriteFile(filepath.Join(string(m), key), text, 0o600)
	}
}
