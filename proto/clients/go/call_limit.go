package conclave

import (
	"container/list"
	"context"
	"sync"
	"time"
)

const (
	// successesPerCall is the number of successes that raise the limit by one call.
	successesPerCall = 10
	// limitLifetime is the time without throttling after which the limit is lifted.
	limitLifetime = 30 * time.Second
)

// callLimit limits a client's concurrent calls after a node has throttled it. The Rust and Python libraries have the
// same rules.
//
// Rejecting a request costs a node about a quarter as much as serving it, so excess calls must wait in the client. Each
// throttled attempt lowers the limit by one call, and each success raises it by a tenth. In a lasting overload, nodes
// therefore reject about one request for every ten that they serve.
type callLimit struct {
	mutex sync.Mutex
	calls int
	// size is the limit in tenths of a call. It applies until expires.
	size    int
	expires time.Time
	// waiters holds a channel for each waiting call, which is closed when the call gets its slot.
	waiters list.List
}

// enter reports whether the call got a slot before ctx ended. It must then call leave.
func (l *callLimit) enter(ctx context.Context) bool {
	admitted := make(chan struct{})
	l.mutex.Lock()
	waiter := l.waiters.PushBack(admitted)
	l.admit()
	l.mutex.Unlock()
	select {
	case <-admitted:
		return true
	case <-ctx.Done():
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	select {
	case <-admitted:
		return true
	default:
		l.waiters.Remove(waiter)
		return false
	}
}

func (l *callLimit) leave() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.calls--
	l.admit()
}

func (l *callLimit) recordSuccess() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if l.applies() {
		l.size++
	}
}

// recordThrottling records a throttled attempt of a call that still has its slot.
func (l *callLimit) recordThrottling() {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if inUse := l.calls * successesPerCall; !l.applies() || inUse < l.size {
		l.size = inUse
	}
	if l.size -= successesPerCall; l.size < successesPerCall {
		l.size = successesPerCall
	}
	l.expires = time.Now().Add(limitLifetime)
}

func (l *callLimit) applies() bool { return time.Now().Before(l.expires) }

// admit gives the free slots to the calls that have waited longest.
func (l *callLimit) admit() {
	for l.waiters.Len() > 0 && (!l.applies() || l.calls < l.size/successesPerCall) {
		l.calls++
		close(l.waiters.Remove(l.waiters.Front()).(chan struct{}))
	}
}
