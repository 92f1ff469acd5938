package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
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

// SQL protects the rows of a database. It keeps the highest fencing token of each key in a table, and writes the token
// and the data in one transaction. Create one per table and process.
//
// It is tested with PostgreSQL 15, MariaDB 10.11 and SQLite 3, at read committed, repeatable read and serializable, and
// on MariaDB also with innodb_snapshot_isolation. MySQL locks as MariaDB does, but is not tested. Every database rejects
// a stale token, and rolls back a write whose function returns an error or whose connection breaks. They differ as follows:
//
//   - If a statement fails and the function continues, PostgreSQL rolls everything back and Do returns an error. MariaDB
//     and SQLite commit the rest, and after a deadlock or an interrupt do so without the token (see [SQL.Do]).
//   - On SQLite a paused holder blocks all writers, not only those of its key. Set a busy timeout, as in
//     file.db?_pragma=busy_timeout(5000), or concurrent writers get SQLITE_BUSY and write nothing.
//   - At repeatable read and serializable, a conflict in your statements or in the COMMIT is a database error (40001).
//     Nothing was written, so call Do again.
//
// Before its first write, SQL tests the table in transactions that it rolls back, and returns a *[TableError] if the
// table is unsuitable.
type SQL struct {
	db                     *sql.DB
	table                  string
	create, update, insert string
	query, remove          string
	question               bool        // whether the placeholders are question marks
	sound                  atomic.Bool // the table has passed its test, and has stored a token
	seeds                  atomic.Bool // whether a key's row is inserted before its first write
	marks                  atomic.Bool // whether to set a savepoint, since a transaction may end unnoticed
}

// identifier is what may be a table's name: one that needs no quotes, with or
// without a schema.
var identifier = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,62}(\.[A-Za-z_][A-Za-z0-9_]{0,62})?$`)

// NewSQL returns a gate that stores tokens in table. It does not access the database; create the table with [SQL.Create]
// or your own migration.
//
// table is an unquoted name, with or without a schema. Its columns are name VARCHAR(512) PRIMARY KEY and fence BIGINT NOT
// NULL. On MySQL and MariaDB make name a VARBINARY(512), or keys that differ only in case or trailing spaces share a token.
func NewSQL(db *sql.DB, table string, p Placeholders) (*SQL, error) {
	switch {
	case db == nil:
		return nil, errors.New("fence: db is nil: open one first")
	case !identifier.MatchString(table):
		return nil, fmt.Errorf("fence: table %.80q: must be an identifier that needs no quotes, as in fences or app.fences", table)
	case p != Question && p != Dollar:
		return nil, fmt.Errorf("fence: placeholders %d: must be Question or Dollar", int(p))
	}

	number := func(text string) string {
		if p == Question {
			return text
		}
		for i := 1; strings.Contains(text, "?"); i++ {
			text = strings.Replace(text, "?", "$"+strconv.Itoa(i), 1)
		}
		return text
	}

	return &SQL{
		db: db, table: table, question: p == Question,
		// Only MySQL and MariaDB execute the text in /*! */.
		create: "CREATE TABLE IF NOT EXISTS " + table +
			" (name VARCHAR(512) /*! CHARACTER SET binary */ PRIMARY KEY, fence BIGINT NOT NULL) /*! ENGINE=InnoDB */",
		update: number("UPDATE " + table + " SET fence = ? WHERE name = ? AND fence <= ?"),
		insert: number("INSERT INTO " + table + " (name, fence) VALUES (?, ?)"),
		query:  number("SELECT fence FROM " + table + " WHERE name = ?"),
		remove: number("DELETE FROM " + table + " WHERE name = ?"),
	}, nil
}

// Create creates the table if it does not exist.
func (s *SQL) Create(ctx context.Context) error {
	_, err := s.db.ExecContext(ctx, s.create)
	if err != nil { // on PostgreSQL, all but one of several concurrent creators fail
		_, err = s.db.ExecContext(ctx, s.create)
	}
	return err
}

// firstTries is how often Do begins again because another transaction was the
// first to write a key.
const firstTries = 3

// Do calls write in a transaction and commits it. If a token higher than n was seen for key, it writes nothing and
// returns a *[StaleError].
//
//	err := gate.Do(ctx, "order:7", uint64(lease.Fence()), func(ctx context.Context, tx *sql.Tx) error {
//		if _, err := tx.ExecContext(ctx, "INSERT INTO log (text) VALUES ('paid')"); err != nil {
//			return err // the transaction may be over
//		}
//		_, err := tx.ExecContext(ctx, "UPDATE orders SET state = 'paid' WHERE id = 7")
//		return err
//	})
//
// write must return the first error of any statement, even an unimportant one. SQLite aborts the whole transaction when
// a statement is interrupted, for example by a cancelled context, and MySQL and MariaDB do so on a deadlock. Later
// statements are then committed on their own, without the token, and may overwrite a later holder's data. Do can only
// report that.
//
// A failed write is rolled back together with its token; for a new key, MySQL and MariaDB keep a row with 0. key has at
// most 512 bytes, so pass a digest of a lock's name that may be longer, or is not text. The isolation level is the
// database's default. If another transaction changes the token concurrently, Do starts again before calling write.
//
// The key's row stays locked until the transaction ends, so a holder that is paused inside write blocks later holders.
// Limit that with idle_in_transaction_session_timeout on PostgreSQL, idle_transaction_timeout on MariaDB, or wait_timeout
// on MySQL. ctx limits how long this call waits.
//
// Do returns a *[NumberError] or *[TableError] without writing, and otherwise the errors of write and the database.
func (s *SQL) Do(ctx context.Context, key string, n uint64, write func(ctx context.Context, tx *sql.Tx) error) error {
	if err := Check(key, n); err != nil {
		return err
	}

	if err := s.try(ctx); err != nil {
		return err
	}

	for try := 1; ; try++ {
		again, err := s.once(ctx, key, n, write)

		// The row is inserted outside a transaction, and with 0, which every token passes. If the INSERT fails, another
		// holder may have been faster, so the next try decides.
		if errors.Is(err, errNoRow) && try <= firstTries {
			_, err = s.db.ExecContext(ctx, s.insert, key, 0)
			if err == nil {
				continue
			}
			err = explainInsert(key, err)
		}

		var ended *endedError
		if errors.As(err, &ended) { // part of the write may be committed without its token
			// An empty write stores the token, so that no older holder can overwrite that part.
			_, _ = s.once(ctx, key, n, func(context.Context, *sql.Tx) error { return nil })
		}

		if !again || ctx.Err() != nil {
			return err
		}
		if try >= firstTries && !isConflict(err) { // only ctx limits the tries after a conflict
			return err
		}
	}
}

// mark is a savepoint that exists for as long as the transaction does.
const mark = "redlock_fence"

// endedError reports that the transaction ended during write, and that write did not return the error.
type endedError struct {
	key string
	n   uint64
	err error
}

func (e *endedError) Error() string {
	return fmt.Sprintf("fence: %q: the database ended the transaction of %d while write ran, so a part of what it wrote is lost, and the rest "+
		"was committed without the fencing token; write must return the first error of a statement (%v)", e.key, e.n, e.err)
}

func (e *endedError) Unwrap() error { return e.err }

// once is one transaction. again says that another one was faster; write did not run
// then.
func (s *SQL) once(ctx context.Context, key string, n uint64, write func(context.Context, *sql.Tx) error) (again bool, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer func() { _ = tx.Rollback() }() // of no effect once it is committed

	again, err = s.pass(ctx, tx, key, n)
	if err != nil {
		return again || isConflict(err), err
	}
	s.sound.Store(true) // the table was there when it was tried out

	// A savepoint ends with its transaction, so its release shows whether the database has ended that during write.
	if s.marks.Load() {
		if _, err := tx.ExecContext(ctx, "SAVEPOINT "+mark); err != nil {
			return false, err
		}
	}

	if err := write(ctx, tx); err != nil {
		return false, err
	}
	if s.marks.Load() {
		switch _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT "+mark); {
		case err != nil && strings.Contains(err.Error(), mark): // there is none of that name
			return false, &endedError{key, n, err}
		case err != nil:
			return false, err
		}
	}

	err = tx.Commit()
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil { // which of the two it names is a race in database/sql
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return false, err
}

// errNoRow means that a key is new on MySQL or MariaDB. There, an UPDATE that finds no row takes a gap lock: two first
// holders would deadlock, and those of neighbouring keys would wait for the write. So the row is inserted separately.
var errNoRow = errors.New("fence: a key's row disappears after its INSERT: check for a trigger on the table")

// pass raises the key's token, or returns a *StaleError.
func (s *SQL) pass(ctx context.Context, tx *sql.Tx, key string, n uint64) (again bool, err error) {
	// Twice, since a row may come into being between the UPDATE that did not see it and
	// the query that does. Nothing has locked it then, and the next holder could write
	// and commit between that query and the end of this transaction.
	var highest int64
	for range 2 {
		if rows, err := changed(ctx, tx, s.update, int64(n), key, int64(n)); err != nil || rows > 0 {
			return false, err
		}

		// No row has changed: the key is new, or has a higher token, or MySQL has not counted an equal one.
		switch err := tx.QueryRowContext(ctx, s.query, key).Scan(&highest); {
		case errors.Is(err, sql.ErrNoRows) && s.seeds.Load():
			return true, errNoRow
		case errors.Is(err, sql.ErrNoRows):
			if rows, err := changed(ctx, tx, s.insert, key, int64(n)); err != nil || rows > 0 {
				return err != nil, explainInsert(key, err)
			}
			highest = 0 // a trigger put the row elsewhere, or nowhere
		case err != nil:
			return false, err
		case uint64(highest) > n:
			return false, &StaleError{Key: key, Fence: n, Highest: uint64(highest)}
		}
	}

	if uint64(highest) != n {
		return false, &TableError{s.table, fmt.Sprintf("the token of %q stays %d, although %d was written; %s", key, highest, n, silent)}
	}
	return false, nil // MySQL counts no row that stayed as it was; the second UPDATE has locked it
}

// keyMost is the width of the column name. A lock's name may be longer.
const keyMost = 512

// explainInsert adds advice to the error of a long key's INSERT. Such a key is not refused beforehand, since SQLite and a
// wider column take it.
func explainInsert(key string, err error) error {
	if err == nil || len(key) <= keyMost {
		return err
	}
	return fmt.Errorf("fence: %.32q… has %d bytes, and a key has at most %d; pass a digest of it: %w", key, len(key), keyMost, err)
}

// changed runs a statement and says how many rows it changed.
func changed(ctx context.Context, tx *sql.Tx, statement string, args ...any) (int64, error) {
	res, err := tx.ExecContext(ctx, statement, args...)
	if err != nil {
		return 0, err
	}
	return res.RowsAffected()
}

// isConflict reports whether a database ended a transaction because of another one, so
// that it can be begun again.
func isConflict(err error) bool {
	var state interface{ SQLState() string }
	if errors.As(err, &state) {
		return state.SQLState() == "40001" || state.SQLState() == "40P01"
	}

	if err == nil {
		return false
	}
	// The driver of MySQL has the code in the text only: a deadlock, and MariaDB's name for
	// a row that has changed since the snapshot.
	return strings.Contains(err.Error(), "Error 1213") || strings.Contains(err.Error(), "Error 1020")
}

// Execer runs the UPDATE of [Exec]: a *sql.DB, *sql.Conn or *sql.Tx.
type Execer interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
}

// Exec runs your own UPDATE that checks the fencing token, for a row that has a column for it. The statement should
// change one row:
//
//	err := fence.Exec(ctx, db, "order:7", n, `UPDATE orders SET state = $1, fence = $2
//	    WHERE id = $3 AND fence <= $2`, state, int64(n), id)
//
// If no row changed, Exec returns a *[StaleError], even if the row does not exist. For an invalid token it returns a
// *[NumberError] and sends nothing.
//
// Make the column BIGINT NOT NULL DEFAULT 0, since a NULL would reject every holder. MySQL and MariaDB must count matched
// rows instead of changed ones: set clientFoundRows=true.
func Exec(ctx context.Context, db Execer, key string, n uint64, update string, args ...any) error {
	if err := Check(key, n); err != nil {
		return err
	}

	res, err := db.ExecContext(ctx, update, args...)
	if err != nil {
		return err
	}

	rows, err := res.RowsAffected()
	if err == nil && rows == 0 {
		err = &StaleError{Key: key, Fence: n}
	}
	return err
}
