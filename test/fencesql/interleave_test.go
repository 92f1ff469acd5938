//go:build linux

package fencesql

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/redlock-go/redlock/fence"
)

// gate is what fence.SQL and fence.Column have in common.
type gate interface {
	Do(ctx context.Context, key string, n uint64, fn func(context.Context, *sql.Tx) error) error
	DoAll(ctx context.Context, keys []string, n uint64, fn func(context.Context, *sql.Tx) error) error
}

// bank is a database with the accounts 1 and 2, and a kind of gate for them.
type bank struct {
	database

	source string
	db     *sql.DB
	column bool // whether the gate is a fence.Column
}

// onBanks runs a test with both kinds of gate on each database.
func onBanks(t *testing.T, databases []database, f func(t *testing.T, b *bank)) {
	on(t, databases, func(t *testing.T, d database) {
		for name, column := range map[string]bool{"table": false, "column": true} {
			t.Run(name, func(t *testing.T) {
				b := &bank{database: d, source: d.dsn(t), column: column}
				b.db = connect(t, d.driver, b.source)
				run(t, b.db, "CREATE TABLE accounts (id BIGINT PRIMARY KEY, balance BIGINT NOT NULL, fence BIGINT NOT NULL DEFAULT 0)",
					"INSERT INTO accounts (id, balance) VALUES (1, 100), (2, 100)")
				require.NoError(t, gateOver(t, b.db, d).Create(t.Context()))
				f(t, b)
			})
		}
	})
}

// gateOn returns a gate on db that has tested its table, and has stored the token 1 for both accounts.
func (b *bank) gateOn(t *testing.T, db *sql.DB) gate {
	t.Helper()
	var g gate = gateOver(t, db, b.database)
	if b.column {
		column, err := fence.NewColumn(db, "accounts", "id", b.marks)
		require.NoError(t, err)
		g = column
	}

	run(t, b.db, "DELETE FROM fences", "UPDATE accounts SET fence = 0")
	require.NoError(t, g.DoAll(t.Context(), []string{"1", "2"}, 1, nothing))
	return g
}

var errTooLittle = errors.New("too little")

// withdraw returns a function that takes cents from each account, by a read and a write.
func (b *bank) withdraw(cents int64, ids ...string) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		for _, id := range ids {
			var balance int64
			if err := tx.QueryRowContext(ctx, b.sql("SELECT balance FROM accounts WHERE id = ?"), id).Scan(&balance); err != nil {
				return err
			}
			if balance < cents {
				return errTooLittle
			}
			if _, err := tx.ExecContext(ctx, b.sql("UPDATE accounts SET balance = ? WHERE id = ?"), balance-cents, id); err != nil {
				return err
			}
		}
		return nil
	}
}

func (b *bank) balance(t *testing.T, id string) (cents int64) {
	t.Helper()
	require.NoError(t, b.db.QueryRowContext(t.Context(), b.sql("SELECT balance FROM accounts WHERE id = ?"), id).Scan(&cents))
	return cents
}

// start runs f until it has ended, or until that many statements wait for a lock in the server. The channel gets its result.
func (b *bank) start(t *testing.T, waiters int, f func() error) <-chan error {
	t.Helper()
	query := "SELECT COUNT(*) FROM pg_stat_activity WHERE cardinality(pg_blocking_pids(pid)) > 0"
	if b.driver == "mysql" {
		query = "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'innodb_row_lock_current_waits'"
	}

	result := make(chan error, 1)
	go func() { result <- f() }()
	require.Eventually(t, func() bool {
		var waits int
		err := b.db.QueryRowContext(t.Context(), query).Scan(&waits)
		return len(result) > 0 || err == nil && waits >= waiters
	}, time.Minute, time.Millisecond)
	return result
}

// stepper is a database that calls before ahead of each statement, and of each BEGIN.
type stepper struct {
	*sql.DB

	driver driver.Driver
	source string
	before func(statement string)
}

func (b *bank) stepper(t *testing.T) *stepper {
	s := &stepper{driver: b.db.Driver(), source: b.source, before: func(string) {}}
	s.DB = sql.OpenDB(s)
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return s
}

func (s *stepper) Driver() driver.Driver { return s.driver }

func (s *stepper) Connect(context.Context) (driver.Conn, error) {
	conn, err := s.driver.Open(s.source)
	return steppedConn{conn, s}, err
}

// steppedConn hides the optional methods of a connection, so that database/sql prepares every statement.
type steppedConn struct {
	driver.Conn

	of *stepper
}

func (c steppedConn) Prepare(statement string) (driver.Stmt, error) {
	c.of.before(statement)
	return c.Conn.Prepare(statement)
}

func (c steppedConn) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	c.of.before("BEGIN")
	return c.Conn.(driver.ConnBeginTx).BeginTx(ctx, opts)
}

// One holder takes 80 from both accounts, and another takes 70 from the second, before each statement of the first in turn.
// The other is a dead holder, or the next one. The balance covers only one of them, and exactly one is paid.
func TestGates_PayOnceWhereverAnotherHolderComesIn(t *testing.T) {
	onBanks(t, isolations(t)[1:], func(t *testing.T, b *bank) { // SQLite does not show who waits
		s := b.stepper(t)
		for _, otherToken := range []uint64{34, 36} {
			for at := 0; ; at++ {
				s.before = func(string) {}
				run(t, b.db, "UPDATE accounts SET balance = 100")
				first, second := b.gateOn(t, s.DB), b.gateOn(t, b.db)

				var other <-chan error
				statements, hasRead, late := 0, false, false
				s.before = func(statement string) {
					if statements == at {
						late = hasRead
						other = b.start(t, 1, func() error { return second.Do(t.Context(), "2", otherToken, b.withdraw(70, "2")) })
					}
					statements++
					hasRead = hasRead || strings.HasPrefix(statement, "SELECT balance")
				}
				err := first.DoAll(t.Context(), []string{"1", "2"}, 35, b.withdraw(80, "1", "2"))
				if other == nil { // the call has fewer statements
					require.NoError(t, err)
					break
				}
				otherErr := <-other

				where := fmt.Sprintf("%d came before statement %d", otherToken, at)
				refusal, want := otherErr, []int64{20, 20}
				if err != nil {
					require.NoError(t, otherErr, where)
					refusal, want = err, []int64{100, 30}
				}
				require.Equal(t, want, []int64{b.balance(t, "1"), b.balance(t, "2")}, where)
				require.True(t, errors.Is(refusal, fence.ErrStale) || errors.Is(refusal, errTooLittle), "%s: %v", where, refusal)
				if late && otherToken == 34 {
					require.ErrorIs(t, otherErr, fence.ErrStale, where)
				}
			}
		}
	})
}

// The write of a dead holder waits in the server behind another transaction. It is a single UPDATE, so it needs no
// client to commit. The next holder must not decide on the balance from before that write.
func TestColumn_SeesOrRejectsADeadHoldersWaitingUpdate(t *testing.T) {
	onBanks(t, isolations(t)[1:], func(t *testing.T, b *bank) {
		if !b.column {
			return
		}
		g := b.gateOn(t, b.db)
		busy, err := b.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = busy.ExecContext(t.Context(), "SELECT 1 FROM accounts WHERE id = 1 FOR UPDATE")
		require.NoError(t, err)

		dead := b.start(t, 1, func() error {
			return fence.Exec(t.Context(), b.db, "1", 34, "UPDATE accounts SET balance = 20, fence = 34 WHERE id = 1 AND fence <= 34")
		})
		next := b.start(t, 2, func() error { return g.Do(t.Context(), "1", 35, b.withdraw(70, "1")) })
		require.NoError(t, busy.Commit())

		// The server chooses which of the two goes first.
		deadErr, nextErr := <-dead, <-next
		if deadErr == nil {
			require.ErrorIs(t, nextErr, errTooLittle)
			require.EqualValues(t, 20, b.balance(t, "1"))
		} else {
			require.NoError(t, nextErr)
			require.EqualValues(t, 30, b.balance(t, "1"))
		}
	})
}

// A holder's token stays for all of its keys, however its function ends.
func TestGates_KeepTheTokenOfAHolderThatWroteNothing(t *testing.T) {
	onBanks(t, isolations(t), func(t *testing.T, b *bank) {
		for name, end := range map[string]func(cancel func()) error{
			"it declines":      func(func()) error { return errTooLittle },
			"its context ends": func(cancel func()) error { cancel(); return context.Canceled },
		} {
			g := b.gateOn(t, b.db)
			ctx, cancel := context.WithCancel(t.Context())
			require.Error(t, g.DoAll(ctx, []string{"2", "1"}, 35, func(context.Context, *sql.Tx) error { return end(cancel) }))
			cancel()

			for _, id := range []string{"1", "2"} {
				require.Equal(t, &fence.StaleError{Key: id, Fence: 34, Highest: 35}, g.Do(t.Context(), id, 34, b.withdraw(80, id)), name)
			}
		}
	})
}

// The first key in the order of names is locked first, however the caller lists them. The gate begins again after a
// deadlock, so the order is all that a test can see.
func TestGates_LockTheirKeysInOneOrder(t *testing.T) {
	onBanks(t, usual()[1:], func(t *testing.T, b *bank) {
		probe := "SELECT fence FROM fences WHERE name = ? FOR UPDATE NOWAIT"
		if b.column {
			probe = "SELECT fence FROM accounts WHERE id = ? FOR UPDATE NOWAIT"
		}
		s := b.stepper(t)
		g := b.gateOn(t, s.DB)

		locked := make(map[string]bool)
		s.before = func(string) {
			which := ""
			for _, id := range []string{"1", "2"} {
				if _, err := b.db.ExecContext(t.Context(), b.sql(probe), id); err != nil {
					which += id
				}
			}
			locked[which] = true
		}
		require.NoError(t, g.DoAll(t.Context(), []string{"2", "1", "2"}, 35, b.withdraw(1, "1")))

		require.Equal(t, map[string]bool{"": true, "1": true, "12": true}, locked)
	})
}

// Holders with rising tokens take from both accounts at once, in either order. Each is paid whole, or is stale.
func TestGates_LoseNothingInACrowd(t *testing.T) {
	onBanks(t, isolations(t), func(t *testing.T, b *bank) {
		g := b.gateOn(t, b.db)

		var token atomic.Uint64
		var paid atomic.Int64
		var wg sync.WaitGroup
		for _, ids := range [][]string{{"1", "2"}, {"2", "1"}, {"1", "2"}, {"2", "1"}} {
			wg.Go(func() {
				for range 20 {
					switch err := g.DoAll(t.Context(), ids, 1+token.Add(1), b.withdraw(1, ids...)); {
					case err == nil:
						paid.Add(1)
					case !errors.Is(err, fence.ErrStale):
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()

		require.Positive(t, paid.Load(), "the highest token passes")
		require.Equal(t, 100-paid.Load(), b.balance(t, "1"))
		require.Equal(t, 100-paid.Load(), b.balance(t, "2"))
	})
}

func TestGates_RefuseNoKeysAndNoToken(t *testing.T) {
	onBanks(t, usual()[:1], func(t *testing.T, b *bank) {
		g := b.gateOn(t, b.db)
		require.ErrorContains(t, g.DoAll(t.Context(), nil, 35, nil), "no keys")
		require.ErrorIs(t, g.DoAll(t.Context(), []string{"1", "2"}, 0, nil), fence.ErrNumber)
	})
}
