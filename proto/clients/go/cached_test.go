package conclave

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"conclave.invalid/conclave/secretsv1"
)

// follow returns a cached secret and its watch, which has sent nothing yet.
func follow(f *fakeCluster, client *Client, options ...CacheOption) (*Cached, *fakeWatch) {
	ctx, cancel := context.WithCancel(background)
	cached, err := client.Cached(ctx, "db", options...)
	cancel()
	check(f.t, err)
	return cached, receive(f.t, f.watches)
}

func untilValue(t *testing.T, cached *Cached, want string) {
	t.Helper()
	until(t, want, func() bool {
		secret, err := cached.Current()
		return err == nil && string(secret.Bytes()) == want
	})
}

func untilError(t *testing.T, cached *Cached, want error) {
	t.Helper()
	until(t, want.Error(), func() bool {
		_, err := cached.Current()
		return errors.Is(err, want)
	})
}

func (w *fakeWatch) parse(t *testing.T) *secretsv1.WatchSecretsRequest {
	request := new(secretsv1.WatchSecretsRequest)
	check(t, proto.Unmarshal(w.request, request))
	return request
}

func fastRetries(timing *timing) { timing.retry = 10 * time.Millisecond }

func TestCachedFailsAtOnce(t *testing.T) {
	f := newFakeCluster(t)
	client := f.client()
	_, err := client.Cached(background, "db", WithMaxStale(0))
	equal(t, err != nil, true)
	f.fail(notFound())
	_, err = client.Cached(background, "db")
	equal(t, errors.Is(err, ErrNotFound), true)
}

func TestChangesArriveWithoutAReceiver(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client())
	watch.send(1, changed("1", false), synced())
	for _, version := range []string{"2", "3"} {
		f.rotate()
		watch.send(2, changed(version, false))
		untilValue(t, cached, "password"+version)
	}
	receive(t, cached.Changed())
	equal(t, len(cached.Changed()), 0)

	cached.Close()
	receive(t, watch.stream.Context().Done())
	receive(t, cached.Changed())
	untilError(t, cached, ErrClosed)
}

func TestWatchResumesOnAnotherNode(t *testing.T) {
	f := newFakeCluster(t)
	_, watch := follow(f, f.client())
	watch.send(4, changed("1", false))
	watch.end <- noQuorum()
	watch = receive(t, f.watches)
	equal(t, watch.parse(t).AfterIndex, nil) // The state was incomplete.

	watch.send(5, changed("1", false), synced())
	watch.send(9, progress())
	watch.end <- noQuorum()
	watch = receive(t, f.watches)
	equal(t, watch.node, 2)
	equal(t, watch.parse(t).GetAfterIndex(), 9)
	equal(t, string(watch.parse(t).History), "history")
}

func TestSilentWatchIsReplaced(t *testing.T) {
	f := newFakeCluster(t)
	_, first := follow(f, f.client(func(timing *timing) { timing.streamIdle = 200 * time.Millisecond }))
	until(t, "a watch on another node", func() bool { return receive(t, f.watches).node != first.node })
}

func TestLossOfAccessStopsCurrentUntilItReturns(t *testing.T) {
	for name, lose := range map[string]func(*fakeWatch){
		"gone":          func(watch *fakeWatch) { watch.send(2, gone()) },
		"value refused": func(watch *fakeWatch) { watch.send(2, changed("1", true)) },
		"reset":         func(watch *fakeWatch) { watch.send(2, reset(), synced()) },
		"credential":    func(watch *fakeWatch) { watch.end <- expired() },
	} {
		lose := lose
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster(t)
			cached, watch := follow(f, f.client(fastRetries))
			watch.send(1, changed("1", false), synced())
			f.fail(notFound())
			lose(watch)
			untilError(t, cached, ErrNotFound)
			f.fail(nil)
			receive(t, cached.Changed())
			untilValue(t, cached, "password1")
		})
	}
}

func TestLateResponseDoesNotUndoADenial(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client())
	arrived, release := make(chan struct{}, 2), make(chan struct{})
	f.onCall(func(ctx context.Context, _ fakeCall) error {
		arrived <- struct{}{}
		select {
		case <-release:
		case <-ctx.Done():
		}
		return nil
	})
	result := make(chan error)
	go func() {
		_, err := cached.Refresh(background)
		result <- err
	}()
	receive(t, arrived)
	watch.send(2, changed("1", true))
	untilError(t, cached, ErrAccessDenied)
	release <- struct{}{}
	equal(t, errors.Is(receive(t, result), ErrAccessDenied), true)
}

func TestUnwatchableSecretIsPolled(t *testing.T) {
	for name, refuse := range map[string]func(*fakeWatch){
		"not reported": func(watch *fakeWatch) { watch.send(1, synced(), progress()) },
		"watch denied": func(watch *fakeWatch) { watch.end <- denial() },
	} {
		refuse := refuse
		t.Run(name, func(t *testing.T) {
			f := newFakeCluster(t)
			cached, watch := follow(f, f.client(func(timing *timing) { timing.poll = 20 * time.Millisecond }))
			refuse(watch)
			for _, want := range []string{"password2", "password3"} {
				f.rotate()
				untilValue(t, cached, want)
			}
			f.fail(denial())
			untilError(t, cached, ErrAccessDenied)
		})
	}
}

func TestOutageKeepsTheValue(t *testing.T) {
	f := newFakeCluster(t)
	cached, _ := follow(f, f.client())
	for _, failure := range []error{
		noQuorum(),
		nodeError(codes.ResourceExhausted, "ThrottlingException"),
		nodeError(codes.Internal, "InternalServiceError"),
		nodeError(codes.Unauthenticated, "InvalidSignatureException"),
	} {
		f.fail(failure)
		ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
		_, err := cached.Refresh(ctx)
		cancel()
		equal(t, err != nil, true)
		_, err = cached.Current()
		check(t, err)
	}
}

func TestValueExpiresInALongOutageAndReturns(t *testing.T) {
	f := newFakeCluster(t)
	cached, _ := follow(f, f.client(), WithMaxStale(300*time.Millisecond))
	f.fail(noQuorum())
	untilError(t, cached, ErrStale)
	f.fail(nil)
	untilValue(t, cached, "password1")
}

func TestSuspensionCountsTowardMaxStale(t *testing.T) {
	f := newFakeCluster(t)
	var suspended atomic.Int64
	cached, _ := follow(f, f.client(func(timing *timing) { timing.refresh = 0 }), func(c *Cached) {
		c.now = func() time.Time { return bootClock().Add(time.Duration(suspended.Load())) }
	})
	release := make(chan struct{})
	f.onCall(func(context.Context, fakeCall) error { <-release; return nil })
	suspended.Store(int64(2 * defaultMaxStale))
	_, err := cached.Current()
	close(release)
	equal(t, errors.Is(err, ErrStale), true)
	untilValue(t, cached, "password1")
}

func TestProgressConfirmsOnlyAWatchedAndFetchedValue(t *testing.T) {
	isConfirmed := func(events ...*secretsv1.WatchSecretsResponse) bool {
		cached := &Cached{now: bootClock, secret: &Secret{ARN: arnOf("db"), VersionID: "1"}}
		watch := &watch{members: map[string][]*Cached{"arn:db": {cached}}, synced: true}
		for _, event := range events {
			watch.handle(event)
		}
		return !cached.confirmed.IsZero()
	}
	equal(t, isConfirmed(changed("1", false), progress()), true)
	equal(t, isConfirmed(progress()), false)
	equal(t, isConfirmed(changed("2", false), progress()), false)
	equal(t, isConfirmed(changed("1", false), gone(), progress()), false)
	equal(t, isConfirmed(changed("1", false), reset(), progress()), false)
}

func TestRefreshIsRateLimited(t *testing.T) {
	f := newFakeCluster(t)
	cached, _ := follow(f, f.client(func(timing *timing) { timing.refresh = time.Hour }))
	f.rotate()
	secret, err := cached.Refresh(background)
	check(t, err)
	equal(t, secret.VersionID, "2")

	ctx, cancel := context.WithTimeout(background, 100*time.Millisecond)
	defer cancel()
	var callers sync.WaitGroup
	for i := 0; i < 10; i++ {
		callers.Add(1)
		go func() {
			defer callers.Done()
			if _, err := cached.Refresh(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a timeout", err)
			}
		}()
	}
	callers.Wait()
	equal(t, len(f.callsTo(getSecretValue)), 2)
}

func TestWaitingRefreshDoesNotDelayAChange(t *testing.T) {
	f := newFakeCluster(t)
	cached, watch := follow(f, f.client(func(timing *timing) { timing.refresh = time.Hour }))
	_, err := cached.Refresh(background)
	check(t, err)
	ctx, cancel := context.WithCancel(background)
	defer cancel()
	go cached.Refresh(ctx)
	for _, version := range []string{"2", "3"} {
		f.rotate()
		watch.send(2, changed(version, false))
		untilValue(t, cached, "password"+version)
	}
}
