package backend

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhichServersLetScriptsWrite(t *testing.T) {
	for version, want := range map[string]bool{
		"6.0.16": true, "6.2.6": true, "6.2.7": false, "6.2.16": false, "6.3.4": true, "7.0.15": false, "7.2.4": false, "8": false, "": false, "unknown": false,
	} {
		require.Equal(t, want, LetsScriptsWrite(version), version)
	}
}
