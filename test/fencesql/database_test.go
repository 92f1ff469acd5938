//go:build linux

package fencesql

import (
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	_ "modernc.org/sqlite"             // the driver "sqlite"

	"github.com/redlock-go/redlock/fence"
)

// database is one of those that are tested, at one isolation.
type database struct {
	name   string
	driver string
	marks  fence.Placeholders
	dsn    func(t *testing.T) string // of a new one
}

func sqlite(t *testing.T) string {
	return "file:" + filepath.Join(t.TempDir(), "db") + "?_pragma=busy_timeout(20000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)"
}

// onPostgres is PostgreSQL, where each transaction has an isolation unless it says another.
func onPostgres(level string) database {
	return database{"PostgreSQL, " + level, "pgx", fence.Dollar, func(t *testing.T) string {
		dsn, name := schema(t, postgres)
		return dsn + " search_path=" + name + " default_transaction_isolation='" + level + "'"
	}}
}

// onMariaDB is the same for MariaDB. settings are more of the session's variables.
func onMariaDB(level string, settings ...string) database {
	name := strings.Join(append([]string{"MariaDB, " + level}, settings...), ", ")
	return database{name, "mysql", fence.Question, func(t *testing.T) string {
		dsn, name := schema(t, mariadb)
		dsn += name + "?tx_isolation=" + url.QueryEscape("'"+strings.ToUpper(strings.ReplaceAll(level, " ", "-"))+"'")
		for _, s := range settings {
			dsn += "&" + s
		}
		return dsn
	}}
}

// usual are the databases as they are installed.
func usual() []database {
	return []database{
		{"SQLite", "sqlite", fence.Question, sqlite}, onPostgres("read committed"), onMariaDB("repeatable read"),
	}
}

// every adds the isolations that somebody may have set.
func every() []database {
	return append(usual(), onPostgres("repeatable read"), onPostgres("serializable"),
		onMariaDB("read committed"), onMariaDB("serializable"), onMariaDB("repeatable read", "innodb_snapshot_isolation=ON"))
}

// on runs a test on databases.
func on(t *testing.T, databases []database, f func(t *testing.T, d database)) {
	for _, d := range databases {
		t.Run(d.name, func(t *testing.T) { f(t, d) })
	}
}

// sql writes a statement with ? as the database has it.
func (d *database) sql(text string) string {
	if d.driver == "mysql" {
		text = strings.NewReplacer("ON CONFLICT (name) DO UPDATE SET value = excluded.value", "ON DUPLICATE KEY UPDATE value = VALUES(value)").Replace(text)
	}
	for i := 1; d.marks == fence.Dollar && strings.Contains(text, "?"); i++ {
		text = strings.Replace(text, "?", "$"+strconv.Itoa(i), 1)
	}
	return text
}
