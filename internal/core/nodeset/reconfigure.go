package nodeset

import (
	"context"
)

// Reconfigure moves a deployment from another list of nodes to this one, in two phases.
func (s *Set) Reconfigure(ctx context.Context, from, gone []Site) error {
	c, err := s.newChangeover("reconfigure", from, gone)
	if err != nil {
		return err
	}
	defer c.end()
	if err := c.look(ctx); err != nil {
		return err
	}
	if err := c.judge(); err != nil {
		return err
	}
	if !c.closed() {
		if err := c.write(ctx, c.all, c.moving); err != nil {
			return err
		}
	}
	return c.finish(ctx)
}

const opUndo = "undo reconfigure"

// UndoReconfigure takes a Reconfigure back, if it did not come to its second phase.
func (s *Set) UndoReconfigure(ctx context.Context, to, gone []Site) error {
	c, err := s.newChangeover(opUndo, to, gone)
	if err != nil {
		return err
	}
	defer c.end()
	if err := c.look(ctx); err != nil {
		return err
	}
	if err := c.judgeUndo(); err != nil {
		return err
	}
	if !c.begun() {
		return nil
	}
	if err := c.write(ctx, c.all, c.moving); err != nil {
		return err
	}
	return c.finish(ctx)
}

// Retire takes all nodes out of whatever list they belonged to.
func (s *Set) Retire(ctx context.Context) error {
	c, err := s.newChangeover("retire", nil, nil)
	if err != nil {
		return err
	}
	defer c.end()
	if err := c.look(ctx); err != nil {
		return err
	}
	return c.write(ctx, c.all, c.retired)
}

// finish is the second phase: it opens the list, and retires the nodes that leave.
func (c *changeover) finish(ctx context.Context) error {
	if err := c.write(ctx, c.staying, c.opened); err != nil {
		return err
	}
	return c.write(ctx, c.leaving, c.retired)
}
