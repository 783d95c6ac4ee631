package conclave

import (
	"context"
	"time"

	"conclave.invalid/conclave/secretsv1"
)

const (
	pendingLabel  = "AWSPENDING"
	previousLabel = "AWSPREVIOUS"
	// pendingTTL is how long a pending version is accepted after Refresh found it. A watch may not report that it was
	// abandoned.
	pendingTTL = time.Minute
)

// Accepted returns the versions that a verifier should accept: the current one and, until it is retired, the previous
// one. A pending version that [Cached.Refresh] has just returned comes last. Call Refresh before rejecting a token.
//
// The first call reads AWSPREVIOUS, and later calls use the cache. A version that the caller may not read is left out.
// Accepted fails like [Cached.Current], or if the first call reaches no node.
func (c *Cached) Accepted(ctx context.Context) ([]*Secret, error) {
	if _, err := c.Current(); err != nil {
		return nil, err
	}
	c.mutex.Lock()
	c.others.isWanted = true
	isKnown := c.others.isKnown
	c.mutex.Unlock()
	if !isKnown {
		if err := c.firstAccepted.do(ctx, noPause, c.readForCaller); err != nil {
			return nil, err
		}
	}
	c.mutex.Lock()
	defer c.mutex.Unlock()
	current, err := c.current()
	if err != nil {
		return nil, err
	}
	return c.others.after(current), nil
}

// otherVersions holds the versions that a verifier accepts besides the current one. The mutex of its Cached guards it.
type otherVersions struct {
	// isWanted is true once the application has asked for these versions. Until then, AWSPREVIOUS is never read.
	isWanted bool
	// isKnown is true once a read has determined the previous version.
	isKnown bool
	// previous has AWSPREVIOUS. After retirement, it is the current version.
	previous  *Secret
	pending   *Secret
	pendingAt time.Time
}

// after returns current, followed by the other versions of its secret.
func (o *otherVersions) after(current *Secret) []*Secret {
	others := []*Secret{o.previous}
	if time.Since(o.pendingAt) < pendingTTL {
		others = append(others, o.pending)
	}
	accepted := []*Secret{current}
	listed := map[string]bool{current.VersionID: true}
	for _, secret := range others {
		if secret != nil && secret.ARN == current.ARN && !listed[secret.VersionID] {
			listed[secret.VersionID] = true
			accepted = append(accepted, secret.clone())
		}
	}
	return accepted
}

// onCurrent handles a read of the current version, which replaces cached.
func (o *otherVersions) onCurrent(current, cached *Secret) {
	if !current.isTargetChanged() {
		o.pending = nil
	}
	switch {
	case !o.isWanted:
	case current.isPrevious:
		o.onPrevious(current)
	case cached != nil && cached.VersionID != current.VersionID:
		// Tokens of that version must stay valid while AWSPREVIOUS is being read.
		o.previous = cached
	}
}

func (o *otherVersions) onPrevious(previous *Secret) {
	o.isKnown = true
	o.previous = previous
}

func (o *otherVersions) onPending(pending *Secret) {
	o.pending = nil
	if pending != nil && pending.isTargetChanged() {
		o.pending = pending
		o.pendingAt = time.Now()
	}
}

// clear drops the values after access was refused.
func (o *otherVersions) clear() {
	*o = otherVersions{isWanted: o.isWanted}
}

// isOutdatedBy reports whether a watch event requires a read.
//
// A caller that may not describe the secret sees only the current version's labels, so a missing label is news only if
// the event reports a change, and not the watch's initial state.
func (o *otherVersions) isOutdatedBy(changed *secretsv1.Changed, isInitial bool) bool {
	var labelled, known string
	for version, labels := range changed.Secret.GetVersionIdsToStages() {
		if hasPreviousLabel(labels.GetStages()) {
			labelled = version
		}
	}
	if o.previous != nil {
		known = o.previous.VersionID
	}
	return o.isWanted && labelled != known && (labelled != "" || !isInitial)
}

func hasPreviousLabel(labels []string) bool {
	for _, label := range labels {
		if label == previousLabel {
			return true
		}
	}
	return false
}
