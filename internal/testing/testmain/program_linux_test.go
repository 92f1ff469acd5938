package testmain

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAProgramRunsWhileOthersAreStarted(t *testing.T) {
	dir := t.TempDir()
	var wg sync.WaitGroup
	for writer := range 8 {
		wg.Go(func() {
			for i := range 50 {
				path := filepath.Join(dir, fmt.Sprint(writer, "-", i))
				WriteProgram(t, path, "#!/bin/sh\n")
				assert.NoError(t, exec.CommandContext(t.Context(), path).Run())
			}
		})
	}
	wg.Wait()
}
