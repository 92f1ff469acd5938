package config

import "context"

// AwaitFiles calls use, which opens, reads or writes a user's files, and returns its result, or the cause of ctx if that
// ends first. Nothing interrupts a call that waits for the other end of a named pipe or for a dead mount, so use is then
// left running. AwaitFiles is therefore only for a command that exits when ctx ends.
func AwaitFiles[T any](ctx context.Context, use func() (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1) // buffered, so that an abandoned goroutine can still exit
	go func() {
		var err error
		result, err = use()
		done <- err
	}()

	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, context.Cause(ctx) // the goroutine may still write result
	}
}
