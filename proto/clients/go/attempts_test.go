package conclave

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

const concurrentReads = 4 * maxHedges

func fastHedges(timing *timing) { timing.hedge = 200 * time.Millisecond }

// readConcurrently starts reads that must succeed, and returns a function that waits for them.
func readConcurrently(t *testing.T, client *Client) func() {
	var reads sync.WaitGroup
	for read := 0; read < concurrentReads; read++ {
		reads.Add(1)
		go func() {
			defer reads.Done()
			if _, err := client.Get(background, "db"); err != nil {
				t.Error(err)
			}
		}()
	}
	return reads.Wait
}

func hang(node int) func(context.Context, fakeCall) error {
	return func(ctx context.Context, call fakeCall) error {
		if call.node == node && call.method == getSecretValue {
			<-ctx.Done()
		}
		return ctx.Err()
	}
}

func TestStallFailsNoReadAndCostsOneBudget(t *testing.T) {
	f := newFakeCluster(t)
	arrived, resumed := make(chan struct{}, 3*concurrentReads), make(chan struct{})
	f.onCall(func(context.Context, fakeCall) error {
		arrived <- struct{}{}
		<-resumed
		return nil
	})
	client := f.client(fastHedges)
	wait := readConcurrently(t, client)
	for attempt := 0; attempt < concurrentReads+maxHedges; attempt++ {
		receive(t, arrived)
	}
	equal(t, len(client.hedges), 0)
	close(resumed)
	wait()
}

func TestSlowAttemptStaysOpenBesideItsHedges(t *testing.T) {
	f := newFakeCluster(t)
	hedged := make(chan struct{})
	f.onCall(func(ctx context.Context, call fakeCall) error {
		switch call.node {
		case 0:
			<-hedged
			return nil
		case 2:
			close(hedged)
		}
		<-ctx.Done()
		return ctx.Err()
	})
	client := f.client(fastHedges)
	equal(t, mustGet(t, client), "password1")
	equal(t, len(f.callsTo(getSecretValue)), 3)
	equal(t, client.preferred.Load(), 0)
}

func TestAllReadsLeaveAHungNode(t *testing.T) {
	f := newFakeCluster(t)
	f.onCall(hang(0))
	client := f.client(func(timing *timing) { timing.hedge = 2 * time.Second })
	readConcurrently(t, client)()
	equal(t, client.preferred.Load() != 0, true)
}

func TestWatchFollowsReadsToAnotherNode(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client(func(timing *timing) { timing.hedge = 2 * time.Second })
	_, watch := follow(f, client)
	f.onCall(hang(watch.node))
	client.preferred.Store(int32(watch.node))
	mustGet(t, client)
	equal(t, receive(t, f.watches).node != watch.node, true)
}

func TestFailoverNeedsNoBudget(t *testing.T) {
	f := newFakeCluster(t)
	f.onCall(func(_ context.Context, call fakeCall) error {
		if call.node < 2 {
			return noQuorum()
		}
		return nil
	})
	client := f.client()
	for len(client.hedges) > 0 {
		<-client.hedges
	}
	equal(t, mustGet(t, client), "password1")
}

func TestThrottledReadIsRetried(t *testing.T) {
	f := newFakeCluster(t)
	f.onCall(func(context.Context, fakeCall) error {
		f.onCall(nil)
		return nodeError(codes.ResourceExhausted, codeThrottling)
	})
	client := f.client()
	equal(t, mustGet(t, client), "password1")
	equal(t, client.limit.size, successesPerCall+1)
	equal(t, client.limit.calls, 0)
}

func TestOnlyANewClientKeepsWaitingForASlot(t *testing.T) {
	f := newFakeCluster(t)
	old, starting := f.client(), f.client(func(timing *timing) { timing.startup = time.Hour })
	for _, client := range []*Client{old, starting} {
		client.limit.enter(background)
		client.limit.recordThrottling()
	}
	wait := readConcurrently(t, starting)
	_, err := old.Get(background, "db")
	var failure *Error
	equal(t, errors.As(err, &failure), true)
	equal(t, errors.Is(err, ErrUnavailable), true)
	equal(t, failure.Code, codeThrottling)
	equal(t, len(f.callsTo(getSecretValue)), 0)

	starting.limit.leave()
	wait()
}

func TestLimitFollowsThrottlingAndSuccessesUntilItExpires(t *testing.T) {
	const many = 100
	var limit callLimit
	ended, cancel := context.WithCancel(background)
	cancel()
	fill := func() int {
		for limit.calls < many && limit.enter(ended) {
		}
		return limit.calls
	}
	equal(t, fill(), many)
	limit.recordThrottling()
	limit.recordThrottling()
	limit.calls = 0
	equal(t, fill(), many-2)

	limit.calls = 1
	limit.recordThrottling()
	equal(t, fill(), 1)
	for success := 0; success < 2*successesPerCall; success++ {
		limit.recordSuccess()
	}
	equal(t, fill(), 3)

	limit.expires = time.Now()
	equal(t, fill(), many)
}
