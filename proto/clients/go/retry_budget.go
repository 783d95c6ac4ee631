package conclave

import (
	"context"
	"sync"
	"time"
)

const (
	// maxTokens is the size of the bucket. A success adds one token.
	maxTokens   = 100
	failureCost = 10
)

// retryBudget limits a client's retries while the cluster is overloaded. The Rust and Python libraries have the same
// rules.
//
// The bucket is that of gRPC's retry throttling (gRFC A6), but only throttling and timeouts use it up, so that failover
// from a dead node never depends on it. While it is exhausted, one call at a time may still retry.
type retryBudget struct {
	mutex  sync.Mutex
	tokens int
	// turn is held by the call that retries while the budget is exhausted.
	turn lock
	// startupEnd is the time until which reads wait for the turn, because a program cannot start without its secrets.
	startupEnd time.Time
}

func newRetryBudget(startupEnd time.Time) *retryBudget {
	return &retryBudget{tokens: maxTokens, turn: make(lock, 1), startupEnd: startupEnd}
}

func (b *retryBudget) recordSuccess() { b.add(1) }

// recordOverload records an attempt that was throttled or timed out, and reports whether the budget is exhausted.
func (b *retryBudget) recordOverload() bool { return b.add(-failureCost) <= maxTokens/2 }

func (b *retryBudget) add(tokens int) int {
	b.mutex.Lock()
	defer b.mutex.Unlock()
	b.tokens += tokens
	if b.tokens < 0 {
		b.tokens = 0
	} else if b.tokens > maxTokens {
		b.tokens = maxTokens
	}
	return b.tokens
}

// takeTurn reports whether the call got the turn, which it must then release. If another call has it, a read of a
// secret's value is refused, because those make up an overload. Other calls wait until ctx ends.
func (b *retryBudget) takeTurn(ctx context.Context, readsValue bool) bool {
	if !readsValue || time.Now().Before(b.startupEnd) {
		return b.turn.acquire(ctx) == nil
	}
	select {
	case b.turn <- struct{}{}:
		return true
	default:
		return false
	}
}
