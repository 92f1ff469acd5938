package chaos

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
)

// command has the user's command do something to node i. Where and what is in
// its environment, not in its text: nothing there has to be quoted.
func (r *run) command(ctx context.Context, i int, action string) error {
	m := r.field.members[i]
	host, port, err := net.SplitHostPort(m.opt.Addr)
	if err != nil {
		return err
	}
	last := new(tail)
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", r.c.NodeCommand)
	cmd.Env = append(withoutSecrets(), "REDLOCK_ACTION="+action, "REDLOCK_NODE="+m.name, "REDLOCK_HOST="+host, "REDLOCK_PORT="+port,
		fmt.Sprint("REDLOCK_INDEX=", i+1))
	cmd.Stdout, cmd.Stderr = last, last
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("the command for node faults, REDLOCK_ACTION=%s REDLOCK_NODE=%s: %w: %s", action, m.name, err, strings.TrimSpace(string(last.text)))
	}
	return nil
}
