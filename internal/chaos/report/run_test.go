package report

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/redlock-go/redlock/internal/chaos/judge"
)

const ms = time.Millisecond

// lock is what a client does with a lock: take it, maybe extend it, give it back.
func lock(client, name string, n int, from, to time.Duration, extend bool) []judge.Op {
	tok := fmt.Sprintf("%s-%d", client, n)
	op := func(kind judge.Kind, start, end, until time.Duration) judge.Op {
		return judge.Op{
			Client: client, Kind: kind, Name: name, Token: tok, Start: start, End: end, Outcome: judge.OK, Until: until,
		}
	}
	ops := []judge.Op{op(judge.Acquire, from-3*ms, from, from+900*ms)}
	ops[0].Fence = uint64(n)
	if extend {
		ops = append(ops, op(judge.Extend, from+400*ms, from+402*ms, from+1400*ms))
	}
	return append(ops, op(judge.Release, to, to+2*ms, 0))
}

// small is a run of a few seconds that has one of everything.
func small() Run {
	r := Run{
		Title: "Nightly chaos", Seed: 20260101, Profile: "mixed", Nodes: 5, Clients: 4,
		TTL: time.Second, Took: 12345 * ms, To: 10 * time.Second,
		Command: "redlock-chaos run \\\n\t--seed 20260101 --profile mixed",
		Faults: []Fault{
			{0, "redis-0", "partition", 1000 * ms, 4 * time.Second, ""},
			{0, "redis-0", "kill", 3 * time.Second, 3 * time.Second, ""},
			{2, "redis-2", "clock jump +500ms", 6 * time.Second, 6200 * ms, ""},
			{-1, "c2", "pause", 5 * time.Second, 7500 * ms, ""},
		},
		Latency: []Latency{
			{"acquire", 12, 1234567, 45678901, 123456789},
			{"release", 11, 456789, 2345678, 3456789},
		},
	}

	n := 0
	for i, name := range []string{"orders", "stock:7"} {
		for at := 200 * ms; at < 9*time.Second; at += 1100 * ms {
			n++
			r.Ops = append(r.Ops, lock(fmt.Sprintf("c%d", n%3+1), name, n, at, at+time.Duration(300+i*400)*ms, i == 1)...)
		}
	}

	// c10 holds "orders" during another client's hold, and later has an acquire whose outcome is unknown.
	r.Ops = append(r.Ops, lock("c10", "orders", n+1, 5900*ms, 6100*ms, false)...)
	r.Ops = append(r.Ops, judge.Op{
		Client: "c10", Kind: judge.Acquire, Name: "orders", Start: 7 * time.Second, End: 7200 * ms, Outcome: judge.Unknown,
	})

	r.Verdict = judge.Judge(r.Ops, judge.Options{TTL: r.TTL})
	return r
}

// held is the small run without what was wrong in it, by two processes with more
// than one worker.
func held() Run {
	r := small()
	ops := r.Ops[:0]
	for _, o := range r.Ops {
		if o.Client != "c10" {
			o.Fence = 0
			ops = append(ops, o)
		}
	}
	r.Ops, r.Verdict, r.Clients = ops, judge.Judge(ops, judge.Options{TTL: r.TTL}), 2
	r.Facts = []Fact{{"Fenced grants", "12"}, {"Judged", ""}, {"Rules", "overlap, early trust, and others that need a long line"}}
	r.Note = "All is as it should be."
	r.Kinds = []Fact{{"kill", "the server is <killed> & comes back"}, {"pause", "it hangs"}}
	return r
}

// judgeLog judges the holds of a log, and words the violations for one.
func judgeLog(ops []judge.Op) judge.Verdict {
	v := judge.Judge(ops, judge.Options{})
	for i := range v.Violations {
		v.Violations[i].Text = fmt.Sprintf("the lines of %s conflict with those of another hold", v.Violations[i].Ops[0].Token)
	}
	return v
}

// logHold is what becomes of the lines of a hold in a program's log.
func logHold(word string, fence uint64, from, to time.Duration) []judge.Op {
	client, _, _ := strings.Cut(word, ".")
	got := judge.Op{Client: client, Name: "job", Token: word, Outcome: judge.OK}
	end := got
	got.Kind, got.Start, got.End, got.Until, got.Fence = judge.Acquire, from, from, to, fence
	end.Kind, end.Start, end.End = judge.Release, to, to
	return []judge.Op{got, end}
}

// program is a run of a user's program that has two holders in one scenario.
func program() Run {
	r := Run{
		Title: "redlock chaos -- ./worker", Nodes: 3, Clients: 2, TTL: 4 * time.Second, Took: 3 * time.Second,
		FromLog: true, Drawn: "scenario restart", Command: "redlock chaos --self-hosted 3 -- ./worker",
		Ops: slices.Concat(logHold("client1.1", 0, 610*ms, 1680*ms), logHold("client2.1", 0, 1460*ms, 2810*ms)),
		Faults: []Fault{
			{0, "127.0.0.1:44999", "reset", 10 * ms, 1200 * ms, ""},
			{1, "127.0.0.1:42557", "kill_empty", 680 * ms, 1200 * ms, ""},
			{2, "127.0.0.1:42558", "kill", 1900 * ms, 2500 * ms, "the command of --allow-node-faults ended with exit code 1"},
		},
		NotInjected: []string{"flush", "slow"},
		Scenarios: []Scenario{
			{"pause", "no overlap seen", "4.1 s", "a holder runs until its TTL ends", "", "ok"},
			{"cut-off", "nothing shown", "", "a holder reaches the servers", "the second copy never acquired the lock", "unsure"},
			{"restart", "two holders", "0.0 s", "a server keeps its data, or stays down for a TTL", "", "bad"},
			{"deleted-key", "two holders", "0.0 s", "nobody else deletes the key", "every lock fails this", ""},
		},
		Stories: []Story{{
			Title: `Scenario restart: two holders of "job"`, Command: "redlock chaos --self-hosted 3 --scenario restart -- ./worker",
			Steps: []Step{
				{"0.01 to 1.20 s", "127.0.0.1:44999: connections to the node are reset, and new ones refused", true},
				{"0.61 to 1.68 s", `client1 holds "job"`, false},
				{"0.68 to 1.20 s", "127.0.0.1:42557: the server is killed (SIGKILL) and comes back without its data", true},
				{"1.46 to 2.81 s", `client2 holds "job"`, false},
			},
		}},
	}

	r.Verdict = judgeLog(r.Ops)
	return r
}

// cleanProgram is program without what was wrong in it.
func cleanProgram() Run {
	r := program()
	r.Ops = slices.Concat(logHold("client1.1", 1, 610*ms, 1380*ms), logHold("client2.1", 2, 1460*ms, 2810*ms))
	r.Verdict = judgeLog(r.Ops)
	r.Scenarios, r.Stories, r.Faults = r.Scenarios[:1], nil, r.Faults[:2]
	r.Drawn, r.Profile, r.Seed = "the random faults", "assume", 7
	return r
}

// untimed is a log without times that has an overlap, and a fencing token out of order.
func untimed() Run {
	const s = time.Second
	r := Run{Title: "redlock chaos --judge holds.log", FromLog: true, Untimed: true, Ops: slices.Concat(
		logHold("client1.1", 5, 1*s, 40*s), logHold("client2.1", 6, 42*s, 90*s),
		logHold("client1.2", 7, 75*s, 120*s), logHold("client2.2", 4, 123*s, 150*s),
	)}
	r.Verdict = judgeLog(r.Ops)
	return r
}

// random is a history that no lock need have made.
func random(seed uint64, n int) []judge.Op {
	rng := rand.New(rand.NewPCG(seed, 1))
	at := func() time.Duration { return time.Duration(rng.IntN(3000)) * ms }
	ops := make([]judge.Op, n)
	for i := range ops {
		o := &ops[i]
		o.Start = at()
		o.End = o.Start + time.Duration(rng.IntN(50))*ms
		o.Client, o.Name = fmt.Sprintf("c%d", rng.IntN(4)), fmt.Sprintf("n%d", rng.IntN(3))
		o.Token = fmt.Sprintf("t%d", rng.IntN(n))
		o.Kind = []judge.Kind{judge.Acquire, judge.Acquire, judge.Extend, judge.Release, judge.Lost, judge.Check}[rng.IntN(6)]
		o.Outcome = []judge.Outcome{judge.OK, judge.OK, judge.OK, judge.Failed, judge.Unknown}[rng.IntN(5)]
		o.Until = o.Start + time.Duration(rng.IntN(200))*ms
	}
	return ops
}
