package conclave

import (
	"fmt"
	"log"
	"time"
)

// maxCallbackBackoff limits the delay before a failed callback is called again.
const maxCallbackBackoff = time.Minute

// WithOnChange calls apply with each later version, and when lost access returns. It runs on its own goroutine, one call
// at a time, and versions that are replaced in the meantime are skipped. If it fails or panics, it is called again.
//
// The cluster lists this client as a consumer of the old version until apply returns nil.
func WithOnChange(apply func(*Secret) error) CacheOption {
	return func(c *Cached) {
		c.callbacks = append(c.callbacks, &callback{apply: apply, changed: make(chan struct{}, 1)})
	}
}

// callback is a function from WithOnChange. The mutex of its Cached guards held.
type callback struct {
	apply   func(*Secret) error
	changed chan struct{}
	// held is the version that apply has last applied, followed by the one that it is applying, if any.
	held []string
}

// heldVersion is the last version that a Cached has read. The application may still use it after access was refused.
type heldVersion struct {
	arn, id string
	readAt  time.Time
}

// keepApplying passes each change to a callback until c is closed.
func (c *Cached) keepApplying(callback *callback) {
	for {
		select {
		case <-callback.changed:
		case <-c.lifetime.Done():
			return
		}
		for failures := 0; !c.deliver(callback); failures++ {
			if !sleep(c.lifetime, exponentialBackoff(failures, c.client.timing.retry, maxCallbackBackoff)) {
				return
			}
		}
	}
}

// deliver calls a callback with the latest version, and reports whether it needs no retry.
func (c *Cached) deliver(callback *callback) bool {
	c.mutex.Lock()
	select {
	case <-callback.changed:
	default:
	}
	secret := c.secret.clone()
	if secret == nil {
		c.mutex.Unlock()
		return true
	}
	callback.held = []string{callback.held[0], secret.VersionID}
	c.mutex.Unlock()

	failure := callback.call(secret)
	c.mutex.Lock()
	defer c.mutex.Unlock()
	if failure == "" {
		callback.held = callback.held[1:]
	} else {
		callback.held = callback.held[:1]
		log.Printf("conclave: the WithOnChange function for %s %s; retrying", c.name, failure)
	}
	c.client.watches.scheduleReports()
	return failure == ""
}

// call describes a failure by its type, because its message may contain the secret, as in a connection string.
func (c *callback) call(secret *Secret) (failure string) {
	hasReturned := false
	defer func() {
		if cause := recover(); !hasReturned {
			failure = fmt.Sprintf("panicked with %T", cause)
		}
	}()
	if err := c.apply(secret); err != nil {
		failure = fmt.Sprintf("returned %T", err)
	}
	hasReturned = true
	return failure
}

// confirmReceived records that the application has the latest version, unless a notification still waits in the channel.
// The caller holds the mutex.
func (c *Cached) confirmReceived() {
	if c.received != "" && c.received != c.version.id && len(c.changed) == 0 {
		c.received = c.version.id
		c.client.watches.scheduleReports()
	}
}

// held returns the last version that c has read, and every version ID that the application may be using.
func (c *Cached) held() (heldVersion, []string) {
	c.mutex.Lock()
	defer c.mutex.Unlock()
	ids := []string{c.version.id}
	if c.received != "" {
		ids = append(ids, c.received)
	}
	for _, callback := range c.callbacks {
		ids = append(ids, callback.held...)
	}
	return c.version, ids
}

// heldVersions returns a version for the ARN of each member: an outdated one if any of all still holds one.
func heldVersions(members, all []*Cached) map[string]string {
	newest := map[string]heldVersion{}
	inUse := map[string][]string{}
	for _, cached := range all {
		version, ids := cached.held()
		inUse[version.arn] = append(inUse[version.arn], ids...)
		if version.readAt.After(newest[version.arn].readAt) {
			newest[version.arn] = version
		}
	}
	report := map[string]string{}
	for _, cached := range members {
		version, _ := cached.held()
		// Taking the least ID makes the report independent of the members' order.
		outdated := ""
		for _, id := range inUse[version.arn] {
			if id != newest[version.arn].id && (outdated == "" || id < outdated) {
				outdated = id
			}
		}
		if outdated != "" {
			report[version.arn] = outdated
		} else if latest, isKnown := newest[version.arn]; isKnown {
			report[version.arn] = latest.id
		}
	}
	return report
}
