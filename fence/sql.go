package fence

import (
	"context"
	"database/sql"
	"fmt"
)

// Placeholders is the syntax with which a database marks the parameters of a statement.
type Placeholders int

// The supported placeholders.
const (
	// Question is ?, for SQLite, MySQL and MariaDB.
	Question Placeholders = iota
	// Dollar is $1, for PostgreSQL.
	Dollar
)

// SQL protects the rows of a database. It keeps the highest fencing token of each key in a table of its own, and runs
// your reads and writes in a transaction that only the holder of that token can enter. Create one per table and process.
//
// It is tested with PostgreSQL 15, MariaDB 10.11 and SQLite 3, at read committed, repeatable read and serializable, and
// on MariaDB also with innodb_snapshot_isolation. MySQL locks as MariaDB does, but is not tested. Every database rejects
// a stale token, and rolls back a transaction whose function returns an error or whose connection breaks. They differ as follows:
//
//   - If a statement fails and the function continues, PostgreSQL rolls everything back and Do returns an error. MariaDB
//     and SQLite commit the rest, and after a deadlock or an interrupt do so outside the gate (see [SQL.Do]).
//   - On SQLite a paused holder blocks all writers, not only those of its key. Set a busy timeout, as in
//     file.db?_pragma=busy_timeout(5000), or concurrent writers get SQLITE_BUSY and write nothing.
//   - At repeatable read and serializable, a conflict in your statements or in the COMMIT is a database error (40001).
//     Nothing was written, so call Do again.
//
// Before its first use, SQL tests the table in transactions that it rolls back, and returns a *[TableError] if the
// table is unsuitable.
type SQL struct {
	tokenRows

	create, insert, remove string
}

// NewSQL returns a gate that stores tokens in table. It does not access the database; create the table with [SQL.Create]
// or your own migration.
//
// table is an unquoted name, with or without a schema. Its columns are name VARCHAR(512) PRIMARY KEY and fence BIGINT NOT
// NULL. On MySQL and MariaDB make name a VARBINARY(512), or keys that differ only in case or trailing spaces share a token.
func NewSQL(db *sql.DB, table string, p Placeholders) (*SQL, error) {
	s := &SQL{
		// Only MySQL and MariaDB execute the text in /*! */.
		create: "CREATE TABLE IF NOT EXISTS " + table +
			" (name VARCHAR(512) /*! CHARACTER SET binary */ PRIMARY KEY, fence BIGINT NOT NULL) /*! ENGINE=InnoDB */",
		insert: p.rewrite("INSERT INTO " + table + " (name, fence) VALUES (?, ?)"),
		remove: p.rewrite("DELETE FROM " + table + " WHERE name = ?"),
	}
	if err := s.locate(db, table, "name", p); err != nil {
		return nil, err
	}
	return s, nil
}

// Create creates the table if it does not exist.
func (s *SQL) Create(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, s.create)
	if err != nil { // on PostgreSQL, all but one of several concurrent creators fail
		_, err = s.db.ExecContext(ctx, s.create)
	}
	return err
}

// Do calls fn in a transaction and commits it. If a token higher than n was seen for key, it returns a *[StaleError]
// instead. Read, decide and write inside fn, since an earlier holder may still overwrite what you read before Do.
//
//	err := gate.Do(ctx, "account:7", uint64(lease.Fence()), func(ctx context.Context, tx *sql.Tx) error {
//		var balance int64
//		if err := tx.QueryRowContext(ctx, "SELECT balance FROM accounts WHERE id = 7").Scan(&balance); err != nil {
//			return err // the transaction may be over
//		}
//		if balance < 70 {
//			return errTooLittle
//		}
//		_, err := tx.ExecContext(ctx, "UPDATE accounts SET balance = $1 WHERE id = 7", balance-70)
//		return err
//	})
//
// The token is committed before the transaction begins. So it keeps earlier holders out even if fn fails, and a holder
// may read in one call and write in a later one. fn runs at most once, at the database's default isolation level.
//
// fn must return the first error of any statement, even an unimportant one. SQLite aborts the whole transaction when
// a statement is interrupted, for example by a cancelled context, and MySQL and MariaDB do so on a deadlock. Later
// statements are then committed on their own, outside the gate, and may overwrite a later holder's data. Do can only
// report that.
//
// The key's row stays locked until the transaction ends, so a holder that is paused inside fn blocks later holders.
// Limit that with idle_in_transaction_session_timeout on PostgreSQL, idle_transaction_timeout on MariaDB, or wait_timeout
// on MySQL. ctx limits how long this call waits.
//
// key has at most 512 bytes, so pass a digest of a lock's name that may be longer, or is not text.
//
// Do returns a *[NumberError] or *[TableError] without calling fn, and otherwise the errors of fn and the database.
func (s *SQL) Do(ctx context.Context, key string, n uint64, fn func(ctx context.Context, tx *sql.Tx) error) error {
	return s.DoAll(ctx, []string{key}, n, fn)
}

// DoAll is [SQL.Do] for the keys of a lease that holds several locks. It calls fn only if n passes for all of them.
// Callers may list the keys in any order, and do not deadlock.
func (s *SQL) DoAll(ctx context.Context, keys []string, n uint64, fn func(ctx context.Context, tx *sql.Tx) error) error {
	keys, err := ordered(keys, n)
	if err != nil {
		return err
	}

	if err := s.try(ctx); err != nil {
		return err
	}

	for _, key := range keys {
		if err := s.raiseOrInsert(ctx, key, n); err != nil {
			return err
		}
	}
	s.sound.Store(true) // the table was there when it was tried out

	return s.transact(ctx, keys, n, fn)
}

// keyMost is the width of the column name. A lock's name may be longer.
const keyMost = 512

// raiseOrInsert commits n as the token of key, which may be new.
func (s *SQL) raiseOrInsert(ctx context.Context, key string, n uint64) error {
	if err := s.raise(ctx, key, n); !isMissing(err) {
		return err
	}

	// The INSERT is in no transaction with the UPDATE that found no row. On MySQL and MariaDB that UPDATE locks the gap,
	// so two first holders would deadlock.
	_, failure := s.db.ExecContext(ctx, s.insert, key, int64(n))
	if failure == nil {
		return nil
	}

	// Another holder may have been faster.
	if err := s.raise(ctx, key, n); !isMissing(err) {
		return err
	}
	if isConflict(failure) {
		return s.raiseOrInsert(ctx, key, n)
	}

	// A long key is not refused beforehand, since SQLite and a wider column take it.
	if len(key) > keyMost {
		return fmt.Errorf("fence: %.32q… has %d bytes, and a key has at most %d; pass a digest of it: %w", key, len(key), keyMost, failure)
	}
	return failure
}
