package conclave

import (
	"context"
	"errors"
	"fmt"
	"log"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"conclave.invalid/conclave/secretsv1"
)

const defaultMaxStale = 24 * time.Hour

// Cached is a secret that stays current in the background. It is safe for concurrent use.
//
// It learns of changes through a watch. If the watch does not report the secret, it logs a warning and reads the secret
// every minute.
type Cached struct {
	client   *Client
	name     string
	maxStale time.Duration
	// now reads the clock that measures the value's age.
	now func() time.Time
	// partialARN identifies the secret in the events of the watch.
	partialARN string
	group      *watchGroup

	lifetime context.Context
	cancel   context.CancelFunc
	changed  chan struct{}
	// wake makes the refresher reconsider when to read.
	wake chan struct{}

	// reading is held during a read. Values come only from reads, so a late response cannot replace a newer value.
	reading lock

	// These combine the reads of concurrent calls of Refresh and Accepted.
	refreshes, pendingReads, firstAccepted *sharedRead
	callbacks                              []*callback

	mutex sync.Mutex
	// Either secret or refusal is set.
	secret  *Secret
	refusal error
	others  otherVersions
	version heldVersion
	// received is the version that the receiver of changed knows. It is empty until Changed is first called.
	received string
	// confirmed is when the value was last known to be current, according to now.
	confirmed time.Time
	// watched is true while the watch covers the secret.
	watched bool
	// unwatchable is true once it is known that the watch does not. Reads then show the cluster which version is held.
	unwatchable bool
	// warned is true from the warning that the secret cannot be watched until a watch reports it.
	warned bool
	// announced counts the watch's requests for a read, and fetched is its value when the last successful read began.
	announced, fetched uint64
	// deniedAt is the value of announced when the watch last reported that the value is unreadable.
	deniedAt uint64
}

// CacheOption configures [Client.Cached].
type CacheOption func(*Cached)

// WithMaxStale sets how long the last value is served while no node can confirm it. The default is 24 hours.
func WithMaxStale(maxStale time.Duration) CacheOption {
	return func(c *Cached) { c.maxStale = maxStale }
}

// Cached reads a secret as [Client.Get] does, and then follows it until the result or the client is closed. ctx applies
// only to the first read. Up to 1,000 results share one watch, but each makes its own reads, so call it once per secret.
func (c *Client) Cached(ctx context.Context, name string, options ...CacheOption) (*Cached, error) {
	cached := &Cached{
		client:        c,
		name:          name,
		maxStale:      defaultMaxStale,
		now:           bootClock,
		changed:       make(chan struct{}, 1),
		wake:          make(chan struct{}, 1),
		reading:       make(lock, 1),
		refreshes:     newSharedRead(),
		pendingReads:  newSharedRead(),
		firstAccepted: newSharedRead(),
	}
	for _, option := range options {
		option(cached)
	}
	if cached.maxStale <= 0 {
		return nil, errors.New("conclave: the duration in WithMaxStale must be positive")
	}
	began := time.Now()
	secret, err := cached.get(ctx, nil)
	if err != nil {
		return nil, err
	}
	cached.secret, cached.confirmed = secret, cached.now()
	cached.lifetime, cached.cancel = context.WithCancel(c.lifetime)
	cached.partialARN = partialARN(secret.ARN)
	cached.version = heldVersion{secret.ARN, secret.VersionID, began}
	for _, callback := range cached.callbacks {
		callback.held = []string{secret.VersionID}
		go cached.keepApplying(callback)
	}
	cached.group = c.watches.add(cached)
	go cached.keepReading()
	return cached, nil
}

// Current returns the value without sending a request or waiting for one.
//
// If the cluster has refused to return the value, because access was revoked or the secret was deleted, Current returns
// that error until access returns. In an outage it returns the last value, and eventually [ErrStale].
func (c *Cached) Current() (*Secret, error) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.confirmReceived()
	return c.current()
}

// current implements Current. The caller holds the mutex.
func (c *Cached) current() (*Secret, error) {
	switch age := c.now().Sub(c.confirmed); {
	case c.lifetime.Err() != nil:
		return nil, ErrClosed
	case c.refusal != nil:
		return nil, c.refusal
	case age > c.maxStale:
		// The refresher's timer stops during a suspension.
		notify(c.wake)
		message := fmt.Sprintf("no node has confirmed the cached value of %s for %v", c.name, age.Round(time.Second))
		return nil, &Error{Code: codeUnavailable, Message: message, status: codes.Unavailable, cause: ErrStale}
	default:
		return c.secret.clone(), nil
	}
}

// Changed returns a channel that receives when the secret has a new version, or is readable again after a refusal.
//
// Changes that occur while nobody receives are combined into one notification. Every call returns the same channel, so
// use it from one goroutine. The channel is closed when c or the client is.
//
// Once this method has been called, the cluster lists the client as a consumer of the old version until the notification
// has been received, and Current or Changed is called again. If applying a version takes time or can fail, use
// [WithOnChange] instead.
func (c *Cached) Changed() <-chan struct{} {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.received == "" {
		c.received = c.version.id
	}
	c.confirmReceived()
	return c.changed
}

// Close stops following the secret. It may be called more than once.
func (c *Cached) Close() {
	c.cancel()
}

// read reads the current version and, if the application wants it, the previous one.
func (c *Cached) read(ctx context.Context) error {
	if err := c.reading.acquire(ctx); err != nil {
		return err
	}
	defer c.reading.release()
	c.mutex.Lock()
	announced, began := c.announced, c.now()
	wantsPrevious := c.others.isWanted
	c.mutex.Unlock()
	secret, err := c.get(ctx, nil)
	c.store(secret, err, announced, began)
	if err != nil || !wantsPrevious || secret.isPrevious {
		return err
	}
	return c.readLabel(ctx, previousLabel, c.others.onPrevious)
}

// readForCaller is like read, but leaves a retry to the background if it may have missed the previous version.
func (c *Cached) readForCaller(ctx context.Context) error {
	err := c.read(ctx)
	c.mutex.Lock()
	isIncomplete := err != nil && c.others.isKnown
	c.mutex.Unlock()
	if isIncomplete {
		c.requestRead()
	}
	return err
}

// readLabel stores the version with a label, or nil if it is missing or denied. It holds the mutex while it calls store.
func (c *Cached) readLabel(ctx context.Context, label string, store func(*Secret)) error {
	secret, err := c.get(ctx, &label)
	if err != nil && !isRefusal(err) {
		return err
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.secret != nil {
		store(secret)
	}
	return nil
}

func (c *Cached) get(ctx context.Context, label *string) (*Secret, error) {
	c.mutex.Lock()
	if !c.unwatchable {
		ctx = context.WithValue(ctx, watchingKey{}, true)
	}
	c.mutex.Unlock()
	return c.client.get(ctx, c.name, label)
}

// store records the result of a read. The last two arguments describe the moment when the read began.
func (c *Cached) store(secret *Secret, err error, announced uint64, began time.Time) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	switch {
	case c.lifetime.Err() != nil:
	case isRefusal(err):
		c.refuse(err)
		notify(c.wake)
	case err == nil && announced >= c.deniedAt: // An earlier response must not undo a denial.
		if c.secret == nil || c.secret.VersionID != secret.VersionID || c.secret.ARN != secret.ARN {
			c.notifyChange()
		}
		c.others.onCurrent(secret, c.secret)
		c.version = heldVersion{secret.ARN, secret.VersionID, time.Now()}
		c.secret, c.refusal, c.fetched = secret, nil, announced
		if began.After(c.confirmed) {
			c.confirmed = began
		}
	}
}

// notifyChange announces a new version. The caller holds the mutex.
func (c *Cached) notifyChange() {
	notify(c.changed)
	for _, callback := range c.callbacks {
		notify(callback.changed)
	}
	c.client.watches.scheduleReports()
}

// refuse drops the values. The caller holds the mutex.
func (c *Cached) refuse(refusal error) {
	c.secret, c.refusal = nil, refusal
	c.others.clear()
}

// keepReading reads the secret when the watch asks for it, when it is due to be polled, and after a failure.
func (c *Cached) keepReading() {
	defer c.release()
	var (
		failures  int
		err       error
		attempted uint64
		last      = time.Now()
	)
	for {
		due, announced := c.nextRead(last, failures, err)
		if announced == attempted && time.Now().Before(due) {
			if !c.waitUntil(due) {
				return
			}
			continue
		}
		err, attempted, last = c.read(c.lifetime), announced, time.Now()
		if c.lifetime.Err() != nil {
			return
		}
		if err == nil {
			failures = 0
		} else if failures++; failures == 1 {
			log.Printf("conclave: cannot refresh %s: %v", c.name, err)
		}
	}
}

// nextRead returns when a read is due without a request from the watch, and the number of such requests so far. last is
// when the previous read ended, and err is its error.
func (c *Cached) nextRead(last time.Time, failures int, err error) (time.Time, uint64) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	timing := c.client.timing
	if err != nil && !isRefusal(err) {
		return last.Add(exponentialBackoff(failures-1, timing.retry, shorter(maxOutageBackoff, timing.poll))), c.announced
	}
	if c.refusal != nil {
		return last.Add(exponentialBackoff(failures-1, timing.retry, timing.poll)), c.announced
	}
	// The watch's progress events normally keep moving this into the future.
	age := c.now().Sub(c.confirmed)
	due := time.Now().Add(withJitter(shorter(timing.poll, c.maxStale/2)) - age)
	if earliest := last.Add(timing.refresh); due.Before(earliest) {
		due = earliest
	}
	return due, c.announced
}

// waitUntil waits for the time or a wake-up, and reports whether c is still open.
func (c *Cached) waitUntil(due time.Time) bool {
	timer := time.NewTimer(time.Until(due))
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-c.wake:
	case <-c.lifetime.Done():
	}
	return c.lifetime.Err() == nil
}

// release drops the value after c has been closed.
func (c *Cached) release() {
	c.group.remove(c)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.refuse(ErrClosed)
	close(c.changed)
}

// onChanged handles the watch's report of the secret's state.
func (c *Cached) onChanged(changed *secretsv1.Changed) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	refused := changed.ValueRefused
	isSame := c.secret != nil && c.secret.ARN == changed.Secret.GetArn() && c.secret.VersionID == changed.CurrentVersionId
	isInitial := !c.watched
	c.watched, c.warned = true, false
	c.unwatchable = false
	if !refused && isSame && !c.others.isOutdatedBy(changed, isInitial) {
		return
	}
	c.announced++
	if refused {
		c.deniedAt = c.announced
	}
	if refused && c.secret != nil {
		// The read will supply the exact error, but an outage may prevent it.
		message := fmt.Sprintf("the value of %s is no longer readable", c.name)
		c.refuse(&Error{Code: "AccessDeniedException", Message: message, status: codes.PermissionDenied})
	}
	notify(c.wake)
}

// onSynced handles the end of the watch's full state, which may have lacked the secret.
func (c *Cached) onSynced() {
	c.mutex.Lock()
	isNews := !c.watched && !c.warned
	c.warned = !c.watched
	c.unwatchable = !c.watched
	c.mutex.Unlock()
	if isNews {
		log.Printf("conclave: cannot watch %s, which is missing or not permitted; polling it every minute instead", c.name)
		c.requestRead()
	}
}

// onUnwatched handles the loss of the watch's coverage. A read decides whether the value is still available.
func (c *Cached) onUnwatched() {
	c.mutex.Lock()
	c.watched = false
	c.unwatchable = true
	c.mutex.Unlock()
	c.requestRead()
}

// onRefused handles each refusal of the watch, but reads only after the first.
func (c *Cached) onRefused() {
	c.mutex.Lock()
	isNews := !c.unwatchable
	c.mutex.Unlock()
	if isNews {
		c.onUnwatched()
	}
}

// onReset stops the watch from confirming the value until it has reported the secret again.
func (c *Cached) onReset() {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.watched = false
}

func (c *Cached) requestRead() {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	c.announced++
	notify(c.wake)
}

// onProgress handles the watch's confirmation that it has reported every change.
func (c *Cached) onProgress() {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if c.watched && c.fetched == c.announced {
		c.confirmed = c.now()
	}
}

func notify(channel chan struct{}) {
	select {
	case channel <- struct{}{}:
	default:
	}
}
