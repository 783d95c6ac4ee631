package conclave

import (
	"context"
	"crypto/rand"
	"math/big"
	"time"
)

// timing holds a client's timeouts and intervals, so that tests can change them.
type timing struct {
	// hedge is how long an attempt may stay unanswered before its call is hedged. A faster response is prompt.
	hedge time.Duration
	// deadline limits a read, including all attempts.
	deadline time.Duration
	// streamIdle is the silence after which a watch moves to another node. Nodes report progress every ten seconds.
	streamIdle time.Duration
	// poll is the interval between reads of a cached secret that cannot be watched.
	poll time.Duration
	// retry is the first delay after a background read or a session renewal has failed.
	retry time.Duration
	// refresh is the minimum interval between the reads that Cached.Refresh makes.
	refresh time.Duration
	// rotationPoll replaces that interval while a rotation is changing its target, and rotationWait is how long
	// Cached.Refresh waits for that change.
	rotationPoll, rotationWait time.Duration
	// report is the minimum interval between a stream and the one that replaces it to report other versions.
	report time.Duration
	// slotWait is how long a read of a value waits for the callLimit. Such reads make up an overload, and their backlog
	// would prolong it.
	slotWait time.Duration
	// startup is the time for which a new client's reads wait until their deadline instead, because a program cannot
	// start without its secrets.
	startup time.Duration
}

var defaultTiming = timing{
	hedge:        2 * time.Second,
	deadline:     15 * time.Second,
	streamIdle:   30 * time.Second,
	poll:         time.Minute,
	retry:        time.Second,
	refresh:      time.Second,
	rotationPoll: 200 * time.Millisecond,
	rotationWait: 5 * time.Second,
	report:       time.Second,
	slotWait:     3 * time.Second,
	startup:      30 * time.Second,
}

const (
	initialBackoff = 50 * time.Millisecond
	maxReadBackoff = time.Second
	// maxOutageBackoff limits the delay between attempts to resume a watch or to refresh a value during an outage.
	maxOutageBackoff = 5 * time.Second
)

// exponentialBackoff returns the delay before a retry, counted from 0, with jitter.
func exponentialBackoff(retry int, first, limit time.Duration) time.Duration {
	delay := first
	for ; retry > 0 && delay < limit; retry-- {
		delay *= 2
	}
	return withJitter(shorter(delay, limit))
}

// withJitter subtracts up to 25%, so that clients do not act in lockstep.
func withJitter(delay time.Duration) time.Duration {
	return delay - time.Duration(randomBelow(int64(delay/4)+1))
}

// randomBelow avoids math/rand, which gives every process the same sequence before Go 1.20.
func randomBelow(limit int64) int64 {
	n, err := rand.Int(rand.Reader, big.NewInt(limit))
	if err != nil {
		return 0
	}
	return n.Int64()
}

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

// sleep reports whether the delay elapsed before ctx ended.
func sleep(ctx context.Context, delay time.Duration) bool {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// lock is a mutex whose waiters can give up. Create it with a capacity of 1.
type lock chan struct{}

func (l lock) acquire(ctx context.Context) error {
	select {
	case l <- struct{}{}:
		return nil
	case <-ctx.Done():
		return unavailable(nil, ctx.Err())
	}
}

func (l lock) release() { <-l }
