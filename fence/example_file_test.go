//go:build unix

package fence_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/redlock-go/redlock/fence"
)

func ExampleWriteFile() {
	folder, err := os.MkdirTemp("", "")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(folder)
	path := filepath.Join(folder, "prices.json")

	err = fence.WriteFile(path, 8, []byte(`{"poster": 990}`), 0o644) // 8 is uint64(lease.Fence())
	fmt.Println(err)
	err = fence.WriteFile(path, 7, []byte(`{"poster": 890}`), 0o644) // a holder of before, which was paused
	fmt.Println(errors.Is(err, fence.ErrStale))
	// Output:
	// <nil>
	// true
}

func ExampleReadFile() {
	folder, err := os.MkdirTemp("", "")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(folder)
	path := filepath.Join(folder, "balance")
	_ = fence.WriteFile(path, 7, []byte("100"), 0o600)

	balance, err := fence.ReadFile(path, 8) // 8 is uint64(lease.Fence())
	fmt.Println(string(balance), err)
	err = fence.WriteFile(path, 7, []byte("20"), 0o600) // the holder before, between our read and our write
	fmt.Println(errors.Is(err, fence.ErrStale))
	fmt.Println(fence.WriteFile(path, 8, []byte("30"), 0o600))
	// Output:
	// 100 <nil>
	// true
	// <nil>
}
