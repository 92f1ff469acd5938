package main

import (
	"os"
	"os/exec"
	"testing"
)

func TestMain(m *testing.M) {
	if os.Getenv("CHAOS_LOG") != "" { // redlock chaos has started this binary as its program
		main()
	}
	m.Run()
}

func TestChaos(t *testing.T) {
	if _, err := exec.LookPath("redlock"); err != nil || testing.Short() {
		t.Skip("needs redlock on PATH, and no -short")
	}
	out, err := exec.Command("redlock", "chaos", "--self-hosted", "1",
		"--scenario", "bugs", "--ttl", "4s", "--", os.Args[0]).CombinedOutput()
	if err != nil {
		t.Fatalf("redlock chaos: %v\n%s", err, out)
	}
}
