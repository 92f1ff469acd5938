package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

// childEnv makes this binary a client process of a crew.
const childEnv = "REDLOCK_BENCH_CHILD"

// spec is what a client process is told first.
type spec struct {
	Impl  string   `json:"impl"`
	Addrs []string `json:"addrs"`
}

// ready is its answer.
type ready struct {
	Err string `json:"err"`
}

// job is one acquisition by a client process.
type job struct {
	Name  string        `json:"name"`
	Start stamp         `json:"start"`
	Hold  time.Duration `json:"hold"`
}

// outcome is what came of a job.
type outcome struct {
	Stay stay   `json:"stay"`
	Err  string `json:"err"`
}

func (j *job) do(ctx context.Context, l locker) (o outcome) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	time.Sleep(time.Duration(j.Start - now()))
	o.Stay.Asked = now()
	unlock, err := l.lock(ctx, j.Name)
	o.Stay.Got = now()
	if err == nil {
		time.Sleep(j.Hold)
		o.Stay.Left = now()
		err = unlock()
	}
	if err != nil {
		o.Err = err.Error()
	}
	return o
}

// childMain reports whether this process is a client; then its work is done.
func childMain() bool {
	if os.Getenv(childEnv) == "" {
		return false
	}
	quiet()
	if err := serve(context.Background(), os.Stdin, os.Stdout); err != nil {
		_, _ = fmt.Fprintln(os.Stderr, "bench client:", err)
		os.Exit(1)
	}
	return true
}

// serve does one job after the other until its input ends, which it also does
// when the parent dies.
func serve(ctx context.Context, in io.Reader, out io.Writer) error {
	from, to := json.NewDecoder(in), json.NewEncoder(out)
	var s spec
	if err := from.Decode(&s); err != nil {
		return err
	}
	all := makers()
	i := slices.IndexFunc(all, func(m maker) bool { return m.name == s.Impl })
	if i < 0 {
		return fmt.Errorf("no implementation called %q", s.Impl)
	}
	l, err := all[i].open(ctx, s.Addrs)
	if err != nil {
		return errors.Join(err, to.Encode(ready{err.Error()}))
	}
	defer l.close()
	if err := to.Encode(ready{}); err != nil {
		return err
	}
	for {
		var j job
		if err := from.Decode(&j); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := to.Encode(j.do(ctx, l)); err != nil {
			return err
		}
	}
}

// crew is one implementation in several processes.
type crew []*client

type client struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	to  *json.Encoder
	out *json.Decoder
}

func newCrew(ctx context.Context, m maker, addrs []string, k int) (c crew, err error) {
	for range k {
		one, err := newClient(ctx, spec{m.name, addrs})
		if err != nil {
			c.close()
			return nil, fmt.Errorf("%s: %w", m.name, err)
		}
		c = append(c, one)
	}
	return c, nil
}

func newClient(ctx context.Context, s spec) (*client, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self)
	cmd.Env = append(os.Environ(), childEnv+"=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, errors.Join(err, in.Close())
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &client{cmd, in, json.NewEncoder(in), json.NewDecoder(bufio.NewReader(out))}
	var r ready
	err = c.to.Encode(s)
	if err == nil {
		err = c.out.Decode(&r)
	}
	if err == nil && r.Err != "" {
		err = errors.New(r.Err)
	}
	if err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

// close ends the client's input, and with it the client.
func (c *client) close() error {
	_ = c.in.Close() // it may be gone already
	return c.cmd.Wait()
}

// do gives each process its job, and returns their stays.
func (c crew) do(jobs ...job) (stays []stay, err error) {
	for i, j := range jobs {
		if err := c[i].to.Encode(j); err != nil {
			return nil, err
		}
	}
	for i := range jobs {
		var o outcome
		if err := c[i].out.Decode(&o); err != nil {
			return nil, err
		}
		if o.Err != "" {
			err = errors.New(o.Err)
		}
		stays = append(stays, o.Stay)
	}
	return stays, err
}

func (c crew) close() {
	for _, one := range c {
		_ = one.close()
	}
}
