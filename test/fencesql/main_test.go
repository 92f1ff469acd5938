//go:build linux

package fencesql

import (
	"os"
	"testing"

	"github.com/go-sql-driver/mysql"
	"go.uber.org/goleak"

	"github.com/redlock-go/redlock/internal/testing/testmain"
)

func TestMain(m *testing.M) {
	if asHolder() {
		return
	}
	_ = mysql.SetLogger(&mysql.NopLogger{}) // connections that a test cuts
	testmain.Run(m, goleak.Cleanup(func(code int) {
		postgres.stop()
		mariadb.stop()
		os.Exit(code)
	}))
}
