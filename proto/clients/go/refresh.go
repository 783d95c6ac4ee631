package conclave

import (
	"context"
	"errors"
	"time"
)

// Refresh reads the secret now, for example after a database has rejected the password. It sends at most one request per
// second, and concurrent callers share it. If it fails because of an outage, [Cached.Current] still returns the last value.
//
// While a rotation is changing the password in the database, Refresh polls for up to five seconds. Once it has changed,
// Refresh returns the pending version, although Current does so only when the rotation finishes.
func (c *Cached) Refresh(ctx context.Context) (*Secret, error) {
	if c.lifetime.Err() != nil {
		return nil, ErrClosed
	}
	timing := c.client.timing
	deadline := time.Now().Add(timing.rotationWait)
	current, err := c.refresh(ctx, timing.refresh)
	for err == nil {
		if current.isTargetChanging() && time.Now().Before(deadline) {
			current, err = c.refresh(ctx, timing.rotationPoll)
			continue
		}
		if !current.isTargetChanged() {
			break
		}
		if pending, err := c.readPending(ctx); pending != nil || err != nil {
			return pending, err
		}
		// The rotation has finished or was rolled back since the last read, or AWSPENDING is denied.
		earlier := current
		current, err = c.refresh(ctx, timing.rotationPoll)
		isDenied := err == nil && current.isTargetChanged() && current.VersionID == earlier.VersionID
		if isDenied || time.Now().After(deadline) {
			break
		}
	}
	return current, err
}

// refresh returns the current version from a read that starts after this call does, and at least interval after the last
// one. The interval is shorter while a rotation is changing its target.
func (c *Cached) refresh(ctx context.Context, interval time.Duration) (*Secret, error) {
	pause := func() time.Duration {
		c.mutex.Lock()
		defer c.mutex.Unlock()
		if c.secret != nil && c.secret.isTargetChanging() {
			return shorter(interval, c.client.timing.rotationPoll)
		}
		return interval
	}
	if err := c.refreshes.do(ctx, pause, c.readForCaller); err != nil {
		return nil, err
	}
	return c.Current()
}

// readPending reads AWSPENDING, and returns it if the rotation's target has that value.
func (c *Cached) readPending(ctx context.Context) (*Secret, error) {
	read := func(ctx context.Context) error { return c.readLabel(ctx, pendingLabel, c.others.onPending) }
	if err := c.pendingReads.do(ctx, noPause, read); err != nil {
		return nil, err
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	return c.others.pending.clone(), nil
}

// sharedRead lets concurrent callers share a read, without giving any the result of one that started before it asked.
type sharedRead struct {
	// running guards the start and the result of the last read.
	running lock
	began   time.Time
	err     error
}

// errAbandoned marks a result that other callers cannot share, because its caller's context cut the request short.
var errAbandoned = errors.New("abandoned")

func newSharedRead() *sharedRead {
	return &sharedRead{running: make(lock, 1)}
}

// do calls read, at least pause after the last read began, unless another caller starts one first.
func (s *sharedRead) do(ctx context.Context, pause func() time.Duration, read func(context.Context) error) error {
	called := time.Now()
	if err := s.running.acquire(ctx); err != nil {
		return err
	}
	defer s.running.release()
	if s.began.After(called) && s.err != errAbandoned {
		return s.err
	}
	if !sleep(ctx, time.Until(s.began.Add(pause()))) {
		return unavailable(nil, ctx.Err())
	}
	s.began = time.Now()
	err := read(ctx)
	if s.err = err; err != nil && ctx.Err() != nil {
		s.err = errAbandoned
	}
	return err
}

func noPause() time.Duration { return 0 }
