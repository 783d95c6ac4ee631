package conclave

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
)

// exhaust empties the client's budget and takes the turn, as a call that keeps being throttled does.
func exhaust(t *testing.T, client *Client) {
	client.budget.add(-maxTokens)
	check(t, client.budget.turn.acquire(background))
}

// throttleOnce throttles the next call, and returns a channel that is closed when it has arrived.
func throttleOnce(f *fakeCluster) chan struct{} {
	arrived := make(chan struct{})
	f.onCall(func(context.Context, fakeCall) error {
		f.onCall(nil)
		close(arrived)
		return nodeError(codes.ResourceExhausted, "ThrottlingException")
	})
	return arrived
}

func TestFiveFailuresExhaustTheBudgetAndSuccessesRefillIt(t *testing.T) {
	budget := newRetryBudget(time.Time{})
	for failures := 1; failures <= 20; failures++ {
		equal(t, budget.recordOverload(), failures >= 5)
	}
	for successes := 0; successes < 61; successes++ {
		budget.recordSuccess()
	}
	equal(t, budget.recordOverload(), false)
	equal(t, budget.recordOverload(), true)
}

func TestExhaustedBudgetLetsOneReadRetry(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	exhaust(t, client)
	throttleOnce(f)
	_, err := client.Get(background, "db")
	equal(t, errors.Is(err, ErrUnavailable), true)
	equal(t, len(f.callsTo(getSecretValue)), 1)

	client.budget.turn.release()
	throttleOnce(f)
	equal(t, mustGet(t, client), "password1")
	equal(t, len(client.budget.turn), 0)
}

func TestStartingClientWaitsForItsTurn(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client(func(timing *timing) { timing.startup = time.Hour })
	exhaust(t, client)
	arrived := throttleOnce(f)
	go func() {
		<-arrived
		client.budget.turn.release()
	}()
	equal(t, mustGet(t, client), "password1")
}

func TestExhaustedBudgetDoesNotPreventFailover(t *testing.T) {
	f := newFakeCluster(t)
	f.onCall(func(ctx context.Context, call fakeCall) error {
		switch call.node {
		case 0:
			<-ctx.Done()
			return ctx.Err()
		case 1:
			return noQuorum()
		}
		return nil
	})
	client := f.client(func(timing *timing) { timing.attempt = time.Second })
	exhaust(t, client)
	equal(t, mustGet(t, client), "password1")
}
